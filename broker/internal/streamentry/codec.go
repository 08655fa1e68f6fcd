package streamentry

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
)

// The codecs of a sub-batch, with their numbers in the protocol.
const (
	None   = 0
	Gzip   = 1
	Snappy = 2 // the framing format, or a single raw block
	LZ4    = 3 // the frame format
	Zstd   = 4
)

// zstdMaxWindow is the default limit of the reference decoder. No memory is allocated for the window, because the output serves as one.
const zstdMaxWindow = 128 << 20

var errOutputSize = errors.New("the data does not decompress to the declared size")

// decoders holds one decoder of each codec that needs one, created on first use. Each keeps at most a few hundred KiB between calls.
type decoders struct {
	source bytes.Reader
	gzip   *gzip.Reader
	zstd   *zstd.Decoder
	probe  [1]byte
}

// idleDecoders holds no more decoders than were in use at one time, and the garbage collector empties it.
var idleDecoders = sync.Pool{New: func() any { return new(decoders) }}

// decompress fills dst. It fails unless the data decompresses to exactly len(dst) bytes.
func decompress(dst, data []byte, codec uint8) error {
	d := idleDecoders.Get().(*decoders)
	d.source.Reset(data)
	err := d.decompress(dst, data, codec)
	d.source.Reset(nil)
	if err == nil { // a failed decoder may hold buffers that the input made it allocate
		idleDecoders.Put(d)
	}
	return err
}

func (d *decoders) decompress(dst, data []byte, codec uint8) error {
	switch codec {
	case Gzip:
		if d.gzip == nil {
			d.gzip = new(gzip.Reader)
		}
		if err := d.gzip.Reset(&d.source); err != nil {
			return err
		}
		return d.readExactly(dst, d.gzip)
	case Snappy:
		return decodeSnappy(dst, data)
	case LZ4:
		return decodeLZ4(dst, data)
	case Zstd:
		return d.decodeZstd(dst, data)
	}
	return fmt.Errorf("unknown codec %d", codec)
}

// readExactly fills dst, and then reads to the end so that the decoder verifies its checksum.
func (d *decoders) readExactly(dst []byte, r io.Reader) error {
	_, err := io.ReadFull(r, dst)
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return errOutputSize
	} else if err != nil {
		return err
	}
	_, err = io.ReadFull(r, d.probe[:])
	switch {
	case err == nil:
		return errOutputSize
	case errors.Is(err, io.EOF):
		return nil
	}
	return err
}

func (d *decoders) decodeZstd(dst, data []byte) (err error) {
	if d.zstd == nil {
		d.zstd, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecodeAllCapLimit(true),
			zstd.WithDecoderMaxWindow(zstdMaxWindow), zstd.WithDecoderMaxMemory(MaxUncompressed))
		if err != nil {
			return err
		}
	}
	out, err := d.zstd.DecodeAll(data, dst[:0:len(dst)])
	switch {
	case errors.Is(err, zstd.ErrDecoderSizeExceeded) || (err == nil && len(out) != len(dst)):
		return errOutputSize
	case err == nil && len(out) > 0 && &out[0] != &dst[0]: // the decoder may move its output to get room for its last block
		copy(dst, out)
	}
	return err
}
