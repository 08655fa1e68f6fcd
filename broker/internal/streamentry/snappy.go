package streamentry

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"math/bits"

	"github.com/klauspost/compress/s2"
)

// The Snappy framing format.
const (
	snappyHeader   = "\xff\x06\x00\x00sNaPpY"
	snappyMaxBlock = 64 << 10 // uncompressed bytes of a chunk

	// The types of chunks. The types between snappyStored and snappySkippable are invalid.
	snappyCompressed = 0x00
	snappyStored     = 0x01
	snappySkippable  = 0x80 // and above
	snappyIdentifier = 0xff
)

var (
	errSnappyChunk    = errors.New("invalid or truncated Snappy chunk")
	errSnappyChecksum = errors.New("mismatch of a Snappy checksum")

	castagnoli = crc32.MakeTable(crc32.Castagnoli)
)

// decodeSnappy decodes the framing format straight into dst. s2.Reader would refuse a chunk that is a few bytes longer than its content,
// which Apache Commons Compress writes for data that does not compress.
//
// It also reads a raw block, which a custom codec of the .NET or Python client gets from the simplest call of a Snappy library.
func decodeSnappy(dst, data []byte) error {
	decode := decodeSnappyBlock
	if bytes.HasPrefix(data, []byte(snappyHeader)) {
		decode = decodeSnappyChunks
	}
	n, err := decode(dst, data)
	if err == nil && n != len(dst) {
		return errOutputSize
	}
	return err
}

func decodeSnappyChunks(dst, data []byte) (total int, _ error) {
	const headerBytes = 4
	for len(data) > 0 {
		if len(data) < headerBytes {
			return 0, errSnappyChunk
		}
		kind, end := data[0], headerBytes+int(binary.LittleEndian.Uint32(data)>>8)
		if end > len(data) || (kind == snappyIdentifier && string(data[:end]) != snappyHeader) {
			return 0, errSnappyChunk
		}
		if kind < snappySkippable {
			n, err := decodeSnappyChunk(dst[total:min(total+snappyMaxBlock, len(dst))], kind, data[headerBytes:end])
			if err != nil {
				return 0, err
			}
			total += n
		}
		data = data[end:]
	}
	return total, nil
}

func decodeSnappyChunk(dst []byte, kind byte, chunk []byte) (n int, err error) {
	if len(chunk) < crc32.Size || kind > snappyStored {
		return 0, errSnappyChunk
	}
	switch block := chunk[crc32.Size:]; {
	case kind == snappyCompressed:
		n, err = decodeSnappyBlock(dst, block)
	case len(block) > len(dst):
		err = errOutputSize
	default:
		n = copy(dst, block)
	}
	if err == nil && snappyChecksum(dst[:n]) != binary.LittleEndian.Uint32(chunk) {
		err = errSnappyChecksum
	}
	return n, err
}

func decodeSnappyBlock(dst, block []byte) (int, error) {
	n, err := s2.DecodedLen(block)
	if err != nil {
		return 0, err
	}
	if n > len(dst) {
		return 0, errOutputSize
	}
	_, err = s2.Decode(dst[:n:n], block)
	return n, err
}

func snappyChecksum(b []byte) uint32 {
	return bits.RotateLeft32(crc32.Checksum(b, castagnoli), -15) + 0xa282ead8
}
