package streamentry

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/bits"

	"github.com/pierrec/lz4/v4"
)

// The LZ4 frame format.
const (
	lz4Magic          = 0x184D2204
	lz4SkippableMagic = 0x184D2A50 // the low 4 bits may have any value
	lz4StoredBlock    = 1 << 31    // set in the size of an uncompressed block

	// The flags of a frame. The other bits are the version, a reserved bit, and the flag for a dictionary, which is not supported.
	lz4Independent     = 1 << 5
	lz4BlockChecksums  = 1 << 4
	lz4ContentSize     = 1 << 3
	lz4ContentChecksum = 1 << 2
	lz4Options         = lz4Independent | lz4BlockChecksums | lz4ContentSize | lz4ContentChecksum
	lz4Version1        = 1 << 6
)

var (
	errLZ4Header    = errors.New("invalid LZ4 frame header")
	errLZ4Checksum  = errors.New("LZ4 checksum mismatch")
	errLZ4Truncated = errors.New("truncated LZ4 frame")
)

// decodeLZ4 decodes LZ4 frames straight into dst. lz4.Reader would allocate two buffers outside the memory budget, each of the block size
// that the frame declares, which is up to 4 MiB even for a tiny frame.
func decodeLZ4(dst, data []byte) error {
	in := lz4Input{rest: data}
	for len(in.rest) > 0 {
		switch magic := in.uint32(); {
		case magic == lz4Magic:
			n, err := in.frame(dst)
			if in.truncated {
				return errLZ4Truncated
			} else if err != nil {
				return err
			}
			dst = dst[n:]
		case magic&^0xf == lz4SkippableMagic:
			in.take(in.uint32())
		default:
			return errLZ4Header
		}
	}
	if in.truncated {
		return errLZ4Truncated
	}
	if len(dst) > 0 {
		return errOutputSize
	}
	return nil
}

// lz4Input is the unread input. A read beyond its end sets truncated, and returns no bytes or 0.
type lz4Input struct {
	rest      []byte
	truncated bool
}

func (in *lz4Input) take(n uint32) (b []byte) {
	if uint64(n) > uint64(len(in.rest)) {
		in.rest, in.truncated = nil, true
		return nil
	}
	b, in.rest = in.rest[:n], in.rest[n:]
	return b
}

func (in *lz4Input) uint32() uint32 {
	if b := in.take(4); b != nil {
		return binary.LittleEndian.Uint32(b)
	}
	return 0
}

// frame decodes the frame that follows a magic number, and returns the size of its content.
func (in *lz4Input) frame(dst []byte) (n int, err error) {
	size := uint32(3)
	if len(in.rest) > 0 && in.rest[0]&lz4ContentSize != 0 {
		size += 8
	}
	header := in.take(size)
	if header == nil {
		return 0, errLZ4Truncated
	}
	flags, sizeCode, checksum := header[0], header[1], header[size-1]
	if flags&^lz4Options != lz4Version1 || sizeCode&^0x30 != 0x40 || checksum != byte(xxh32(header[:size-1])>>8) {
		return 0, errLZ4Header
	}
	n, err = in.blocks(dst, flags, 1<<(8+2*(sizeCode>>4)))
	switch {
	case err != nil:
		return 0, err
	case flags&lz4ContentSize != 0 && binary.LittleEndian.Uint64(header[2:]) != uint64(n):
		return 0, errOutputSize
	case flags&lz4ContentChecksum != 0 && in.uint32() != xxh32(dst[:n]):
		return 0, errLZ4Checksum
	}
	return n, nil
}

// blocks decodes the blocks of a frame. It enforces maxBlock, because the decoders of consumers do.
func (in *lz4Input) blocks(dst []byte, flags byte, maxBlock int) (total int, err error) {
	for size := in.uint32(); size != 0; size = in.uint32() {
		block, out := in.take(size&^lz4StoredBlock), dst[total:min(total+maxBlock, len(dst))]
		n, stored := len(block), size&lz4StoredBlock != 0
		switch {
		case flags&lz4BlockChecksums != 0 && in.uint32() != xxh32(block):
			return 0, errLZ4Checksum
		case n > maxBlock || (stored && n > len(out)):
			return 0, errOutputSize
		case stored:
			copy(out, block)
		case flags&lz4Independent != 0:
			n, err = lz4.UncompressBlock(block, out)
		default:
			n, err = lz4.UncompressBlockWithDict(block, out, dst[:total])
		}
		if err != nil {
			return 0, fmt.Errorf("%w: %w", errOutputSize, err)
		}
		total += n
	}
	return total, nil
}

// xxh32 returns the 32-bit xxHash of b, with seed 0. The LZ4 library does not export it.
func xxh32(b []byte) uint32 {
	const prime1, prime2, prime3, prime4, prime5 = 2654435761, 2246822519, 3266489917, 668265263, 374761393
	h := uint32(len(b))
	if len(b) < 16 {
		h += prime5
	} else {
		round := func(lane uint32, b []byte) uint32 {
			return bits.RotateLeft32(lane+binary.LittleEndian.Uint32(b)*prime2, 13) * prime1
		}
		var v1, v2, v3, v4 uint32 = (prime1 + prime2) % (1 << 32), prime2, 0, 1<<32 - prime1
		for ; len(b) >= 16; b = b[16:] {
			v1, v2, v3, v4 = round(v1, b), round(v2, b[4:]), round(v3, b[8:]), round(v4, b[12:])
		}
		h += bits.RotateLeft32(v1, 1) + bits.RotateLeft32(v2, 7) + bits.RotateLeft32(v3, 12) + bits.RotateLeft32(v4, 18)
	}
	for ; len(b) >= 4; b = b[4:] {
		h = bits.RotateLeft32(h+binary.LittleEndian.Uint32(b)*prime3, 17) * prime4
	}
	for _, c := range b {
		h = bits.RotateLeft32(h+uint32(c)*prime5, 11) * prime1
	}
	h = (h ^ h>>15) * prime2
	h = (h ^ h>>13) * prime3
	return h ^ h>>16
}
