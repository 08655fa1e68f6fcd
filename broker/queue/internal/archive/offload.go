package archive

import (
	"encoding/binary"

	"github.com/warrenmq/warren/internal/varint"
)

// maxUploader limits the length of Segment.Uploader.
const maxUploader = 255

// ValidUploader reports whether a snapshot can hold the given Segment.Uploader.
func ValidUploader(uploader string) bool { return uploader != "" && len(uploader) <= maxUploader }

// Offloaded returns the number of offloaded files, and the size of their messages.
func (a *List) Offloaded() (files int, bytes uint64) { return a.offloaded, a.offloadedBytes }

// countOffloaded adds a file to the sums of the offloaded files, or subtracts it if sign is -1.
func (a *List) countOffloaded(f *File, sign int) {
	if f.Offloaded {
		a.offloaded, a.offloadedBytes = a.offloaded+sign, a.offloadedBytes+uint64(sign)*f.Bytes
	}
}

// Offload marks a committed segment as offloaded.
func (x *Index) Offload(number uint64, uploader string) {
	x.changeTier(number, func(f *File) { f.Offloaded, f.Uploader = true, uploader })
	delete(x.local, number)
}

// Recall marks a committed segment as no longer offloaded.
func (x *Index) Recall(number uint64) {
	x.changeTier(number, func(f *File) { f.Offloaded = false })
	x.local[number] = struct{}{}
	x.repairs++
}

func (x *Index) changeTier(number uint64, change func(*File)) {
	a, f := x.places[number].list, x.Committed(number)
	a.countOffloaded(f, -1)
	change(f)
	a.countOffloaded(f, 1)
	x.changes++
}

// These flags are set in a file's encoded number of runs. They require level 5.
const (
	hasUploader = 1 << 40 // the record ends with the uploader: uv length and bytes
	isOffloaded = 1 << 41
)

func (f *File) tierFlags() (flags uint64) {
	if f.Uploader != "" {
		flags = hasUploader
	}
	if f.Offloaded {
		flags |= isOffloaded
	}
	return flags
}

func (f *File) appendUploader(dst []byte) []byte {
	if f.Uploader == "" {
		return dst
	}
	return append(binary.AppendUvarint(dst, uint64(len(f.Uploader))), f.Uploader...)
}

func (f *File) readTier(r *varint.Reader, flags uint64) {
	if flags == 0 {
		return
	}
	f.Uploader, f.Offloaded = string(r.Bytes()), flags&isOffloaded != 0
	if flags&hasUploader == 0 || !ValidUploader(f.Uploader) {
		r.Fail()
	}
}
