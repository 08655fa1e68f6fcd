package streamfile

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
)

// chunkScan collects the chunks of a file of format 2 in its download. It uses neither the file's header nor its index.
type chunkScan struct {
	download *Download
	file     binding
	found    map[int64]foundChunk // by offset
}

type foundChunk struct {
	chunkHead
	messageBytes int
}

// collectChunks scans the download, and then one copy after the other until the file is complete.
func collectChunks(d *Download, copies []ReadFunc) (c collected, err error) {
	s := chunkScan{download: d, file: d.id.binding(), found: make(map[int64]foundChunk)}
	for i, read := range append([]ReadFunc{d.ReadAt}, copies...) {
		if err := s.scan(read, i == 0); err != nil {
			return collected{}, err
		}
		if c = s.result(); c.header != nil {
			break
		}
	}
	return c, nil
}

// scan finds the intact chunks of a copy, wherever they are. After a corrupt chunk, it continues at the next byte instead of trusting the
// chunk's size, because bytes may have been removed from the chunk.
func (s *chunkScan) scan(read ReadFunc, isDownload bool) error {
	id := s.download.id
	w := window{read: read.readOrZero, end: int64(id.Size)}
	for offset := int64(0); offset < w.end; {
		data, err := w.from(offset, maxHeadBytes)
		if err != nil {
			return err
		}
		var h chunkHead
		// In the download, moving a chunk could overwrite others before they are scanned.
		valid := s.file.parseHead(data, &h) && (!isDownload || h.offset == offset)
		if valid && h.size() <= w.end-max(offset, h.offset) && h.next() <= id.Last+1 {
			if data, err = w.from(offset, h.size()); err != nil {
				return err
			}
			if c, intact := h.open(data); intact {
				if err := s.keep(foundChunk{h, c.MessageBytes()}, data[:h.size()], isDownload); err != nil {
					return err
				}
				offset += h.size()
				continue
			}
		}
		if n := bytes.IndexByte(data[1:], chunkMagic[0]); n >= 0 {
			offset += 1 + int64(n)
		} else {
			offset += int64(len(data))
		}
	}
	return nil
}

func (s *chunkScan) keep(c foundChunk, data []byte, isDownload bool) error {
	if _, known := s.found[c.offset]; known {
		return nil
	}
	s.found[c.offset] = c
	if isDownload {
		return nil
	}
	return s.download.WriteAt(data, c.offset)
}

// result lists the chunks. It rebuilds the index and the header, which match the file's checksum only if no chunk is missing.
func (s *chunkScan) result() (c collected) {
	id := s.download.id
	var x chunkIndex
	var last Block
	for _, f := range slices.SortedFunc(maps.Values(s.found), func(a, b foundChunk) int { return cmp.Compare(a.offset, b.offset) }) {
		if f.offset < last.Offset+last.Size || f.first-f.gap < last.Next {
			continue
		}
		last = Block{Offset: f.offset, Size: f.size(), First: f.first - f.gap, Next: f.next(), Newest: f.at, CRC: f.fold(0), binding: s.file}
		c.blocks = append(c.blocks, last)
		x.add(s.file, &f.chunkHead, f.messageBytes)
	}
	header := x.summary.header(format2, id, x.entries)
	if le.Uint64(header[checksumAt:]) == id.Checksum && last.Offset+last.Size+int64(len(x.entries)) == int64(id.Size) {
		c.header, c.entries = header, x.entries
	}
	return c
}
