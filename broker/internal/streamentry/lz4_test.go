package streamentry

import (
	"bytes"
	"io"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/pierrec/lz4/v4"
)

func lz4Frame(content []byte, options ...lz4.Option) []byte {
	var out bytes.Buffer
	z := lz4.NewWriter(&out)
	must(0, z.Apply(append(options, lz4.BlockSizeOption(lz4.Block64Kb))...))
	must(z.Write(content))
	must(0, z.Close())
	return out.Bytes()
}

// linkedLZ4Frame has the block "abcd", and a block that repeats it and adds 12 literals.
func linkedLZ4Frame(flags byte) []byte {
	header := []byte{lz4Version1 | flags, 0x40}
	return slices.Concat([]byte("\x04\x22\x4d\x18"), header, []byte{byte(xxh32(header) >> 8)},
		[]byte("\x04\x00\x00\x80abcd\x10\x00\x00\x00\x00\x04\x00\xc0123456789012\x00\x00\x00\x00"))
}

func TestLZ4FramesOfEveryKindAreDecoded(t *testing.T) {
	check := func(name string, data, want []byte) {
		t.Helper()
		got := make([]byte, len(want))
		if err := decodeLZ4(got, data); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s, %d bytes: error %v, or other content", name, len(want), err)
		}
	}
	content := make([]byte, 100_000) // incompressible, so its first block is stored
	must(new(rand.ChaCha8).Read(content))
	content = append(content, bytes.Repeat([]byte("compressible"), 10_000)...)
	for _, size := range []int{1, 3, 4, 15, 16, 17, 39, 64 << 10, len(content)} {
		check("all options", lz4Frame(content[:size], lz4.BlockChecksumOption(true), lz4.SizeOption(uint64(size))), content[:size])
	}
	skippable := []byte("\x5f\x2a\x4d\x18\x01\x00\x00\x00x")
	check("several frames", slices.Concat(lz4Frame([]byte("a")), skippable, lz4Frame(nil), lz4Frame([]byte("b"))), []byte("ab"))
	check("linked blocks", linkedLZ4Frame(0), []byte("abcdabcd123456789012"))
	if decodeLZ4(make([]byte, 20), linkedLZ4Frame(lz4Independent)) == nil {
		t.Error("an independent block may refer to an earlier block")
	}
}

func TestCorruptLZ4FramesAreRefused(t *testing.T) {
	content := bytes.Repeat([]byte("abc"), 30)
	data, dst := lz4Frame(content, lz4.BlockChecksumOption(true), lz4.SizeOption(uint64(len(content)))), make([]byte, len(content))
	for i := range data {
		if decodeLZ4(dst, data[:i]) == nil {
			t.Errorf("the first %d of %d bytes were accepted", i, len(data))
		}
		for bit := range 8 {
			corrupt := bytes.Clone(data)
			corrupt[i] ^= 1 << bit
			if decodeLZ4(dst, corrupt) == nil {
				t.Errorf("a flip of bit %d in byte %d was accepted", bit, i)
			}
		}
	}
}

// A sub-batch that Warren accepts must be readable by a consumer's library.
func FuzzLZ4(f *testing.F) {
	f.Add(linkedLZ4Frame(0), uint16(20))
	f.Add(lz4Frame(bytes.Repeat([]byte("abc"), 30), lz4.ChecksumOption(false)), uint16(90))
	f.Fuzz(func(t *testing.T, data []byte, size uint16) {
		got := make([]byte, int(size))
		if decodeLZ4(got, data) != nil {
			return
		}
		if want, err := io.ReadAll(lz4.NewReader(bytes.NewReader(data))); err != nil || !bytes.Equal(got, want) {
			t.Errorf("decoded %q, but the library returns %q, %v", got, want, err)
		}
	})
}
