package streamentry

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"
	"testing"
)

// snappyLiterals encodes a block that consists only of literals of the given size, and so is longer than its content.
func snappyLiterals(plain []byte, size int) []byte {
	block := binary.AppendUvarint(nil, uint64(len(plain)))
	for literal := range slices.Chunk(plain, size) {
		block = append(binary.LittleEndian.AppendUint16(append(block, 61<<2), uint16(len(literal)-1)), literal...)
	}
	return block
}

func snappyChunk(kind byte, plain, block []byte) []byte {
	chunk := binary.LittleEndian.AppendUint32(nil, uint32(len(block)+4)<<8|uint32(kind))
	return append(binary.LittleEndian.AppendUint32(chunk, snappyChecksum(plain)), block...)
}

func TestSnappyChunks(t *testing.T) {
	full := bytes.Repeat([]byte("0123456789abcdef"), snappyMaxBlock/16)
	tooLong, ab := append(slices.Clone(full), 'x'), []byte("ab")
	stored := snappyChunk(snappyStored, ab, ab)
	for name, c := range map[string]struct {
		chunks, plain []byte
		want          error
	}{
		"two literals":      {snappyChunk(snappyCompressed, full, snappyLiterals(full, len(full)/2)), full, nil},
		"four times longer": {snappyChunk(snappyCompressed, full, snappyLiterals(full, 1)), full, nil},
		"padding, an empty chunk and a second stream": {
			slices.Concat(stored, []byte("\xfe\x01\x00\x00x\x80\x00\x00\x00"+snappyHeader), snappyChunk(snappyStored, nil, nil), stored),
			[]byte("abab"), nil,
		},
		"compressed chunk above 64 KiB": {snappyChunk(snappyCompressed, tooLong, snappyLiterals(tooLong, 1000)), tooLong, errOutputSize},
		"stored chunk above 64 KiB":     {snappyChunk(snappyStored, tooLong, tooLong), tooLong, errOutputSize},
		"wrong checksum":                {snappyChunk(snappyStored, full, ab), ab, errSnappyChecksum},
		"reserved type":                 {snappyChunk(0x02, ab, ab), ab, errSnappyChunk},
		"no checksum":                   {[]byte("\x01\x02\x00\x00ab"), ab, errSnappyChunk},
		"wrong identifier":              {slices.Concat(stored, []byte("\xff\x00\x00\x00")), ab, errSnappyChunk},
		"truncated header":              {slices.Concat(stored, []byte{0xfe}), ab, errSnappyChunk},
	} {
		got := make([]byte, len(c.plain))
		err := decompress(got, append([]byte(snappyHeader), c.chunks...), Snappy)
		if !errors.Is(err, c.want) || (err == nil && !bytes.Equal(got, c.plain)) {
			t.Errorf("%s: got %.20q and error %v, want error %v", name, got, err, c.want)
		}
	}
}
