package log

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
)

// patch holds the bytes to write at an offset in order to repair a segment.
type patch struct {
	offset int64
	data   []byte
}

// repairStructure corrects a segment's record heads, using only local data. If withFooter is set, it also corrects the footer. It reports
// whether the file changed. The next read detects any remaining corruption.
func (l *Log) repairStructure(seg *segment, withFooter bool) (changed bool) {
	f, err := l.files.acquire(seg)
	var patches []patch
	if err == nil {
		defer l.files.release(seg)
		patches, err = seg.structurePatches(f, withFooter)
	}
	if err == nil && len(patches) > 0 {
		err = l.overwrite(seg, patches...)
	}
	switch {
	case errors.Is(err, errGone):
	case err != nil:
		l.cfg.Logger.Warn("cannot repair the record headers or the footer of a log segment", "file", seg.name, "error", err)
	case len(patches) > 0:
		l.stats.corruptions.Add(1)
		l.cfg.Logger.Warn("corrupt record header or footer of a log segment repaired", "file", seg.name, "offset", patches[0].offset)
		return true
	}
	return false
}

// structurePatches computes the patches that repair a segment's structure. It stops at the first uncorrectable record head.
func (s *segment) structurePatches(f File, withFooter bool) (patches []patch, err error) {
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	records := scanner{f: f, seed: s.seed, size: size, buf: make([]byte, 0, min(scanWindow, size))}
	x := index{}
	for pos := int64(blockBytes); ; {
		b, err := records.window(pos, headBytes)
		if err != nil || len(records.unread) > 0 { // a segment with an unreadable page is never written to
			return nil, err
		}
		h, ok := parseHead(b, s.seed)
		if !ok {
			b = slices.Clone(b)
			if h, ok = correctHead(b, s.seed); !ok || !records.hasBody(pos, &h) {
				return patches, nil
			}
			patches = append(patches, patch{pos, b})
		}
		switch h.kind {
		case kindEntry:
			x.group(h.group).entry(h.index, uint32(pos), h.size())
		case kindIngested:
			x.group(h.group).ingest(h.index, uint32(pos), h.size())
		case kindSpan:
			x.group(h.group).span(h.index, h.term)
		case kindTruncate, kindRelease, kindDrop:
			x.group(h.group).control(h.kind, h.index)
		case kindFooter:
			if !withFooter || pos+h.size()+trailerBytes != size {
				return patches, nil
			}
			footer, err := s.footerPatches(f, x, pos, h)
			return append(patches, footer...), err
		}
		pos += h.size()
	}
}

// footerPatches rebuilds the footer from the records, and returns patches for the parts that differ on disk. It returns none unless the
// rebuilt footer matches the stored footer's head, whose checksum proves that the rebuilt footer equals the original.
func (s *segment) footerPatches(f File, x index, end int64, stored head) (patches []patch, err error) {
	record, trailer := s.footer(x, end)
	if h, _ := parseHead(record, s.seed); h != stored {
		return nil, nil
	}
	for _, p := range []patch{{end, record}, {end + int64(len(record)), trailer}} {
		have := make([]byte, len(p.data))
		if err := readFull(f, have, p.offset); err != nil {
			return nil, err
		}
		if !bytes.Equal(have, p.data) {
			patches = append(patches, p)
		}
	}
	return patches, nil
}

// correctHead tries to turn b into a valid head by changing a single byte. Multi-byte corruption has a 3 in a million chance of a false
// match, so the caller must also verify the record's body.
func correctHead(b []byte, seed uint32) (head, bool) {
	for i, stored := range b {
		for value := range 256 {
			b[i] = byte(value)
			if h, ok := parseHead(b, seed); ok {
				return h, true
			}
		}
		b[i] = stored
	}
	return head{}, false
}

// hasBody reports whether the record at pos has a readable body that matches the head h.
func (s *scanner) hasBody(pos int64, h *head) bool {
	var sum uint32
	for at, left := pos+headBytes, int64(h.bodyBytes); left > 0; {
		b, err := s.window(at, int(min(left, scanWindow/2)))
		if err != nil || len(b) == 0 {
			return false
		}
		sum = crc32.Update(sum, castagnoli, b)
		at, left = at+int64(len(b)), left-int64(len(b))
	}
	return sum == h.bodyCRC
}

// overwrite writes and syncs patches in order. The caller must have acquired the segment, which keeps the file from being reused. overwrite
// opens its own file descriptor, because the kernel reports a write error only once per descriptor. With a shared descriptor, this sync
// could consume an error from the log writer's write, and the writer's own sync would then falsely succeed.
func (l *Log) overwrite(seg *segment, patches ...patch) error {
	seg.faulty.Store(true)
	f, err := l.fs.Open(seg.name)
	if err != nil {
		return fmt.Errorf("open segment %d for repair: %w", seg.number, err)
	}
	for _, p := range patches {
		if err = errors.Join(f.WriteV([][]byte{p.data}, p.offset), f.Sync()); err != nil {
			break
		}
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("repair segment %d: %w", seg.number, err)
	}
	return nil
}
