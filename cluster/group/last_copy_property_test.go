//go:build system

package group

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/cluster/log/memfs"
	"github.com/warrenmq/warren/internal/testtier"
)

// fileTrial damages the segment files of a stream. Each batch of 4 messages is one chunk.
type fileTrial struct {
	*streamCluster
	rng     *rand.Rand
	want    []streamMessage
	files   []streamfile.ID
	content map[streamfile.ID][]byte
}

// Each round harms one file on one, two or all replicas, possibly in different places, amid restarts and leader changes. A reader must
// never skip a message that was not given up. Only messages of chunks that are harmed on every replica may be given up. The others
// are readable meanwhile. A file that is put back on one replica restores them on all.
func TestDamagedFilesCostOnlyTheirDamagedChunksAndReturnedFilesRestoreThem(t *testing.T) {
	for seed := range uint64(testtier.Size(6, 60)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				f := newFileTrial(t, seed)
				harmed, mayLose := f.rng.Perm(len(f.files))[:3], map[uint64]bool{}
				for _, i := range harmed {
					for _, seq := range f.harm(f.files[i]) {
						mayLose[seq] = true
					}
					f.disturb()
					f.publish(1)
					f.checkNothingIsSkipped()
				}
				f.checkReadable(mayLose)
				if f.rng.IntN(3) > 0 { // otherwise the files return before or after their wait ends
					f.giveUpAll()
					f.checkDelivered(mayLose)
				}
				for _, i := range harmed {
					f.putBack(f.files[i])
					f.disturb()
				}
				f.awaitAll()
				f.checkDelivered(nil)
				expectLedger(t, f.leader(), 0, 0)
			})
		})
	}
}

func newFileTrial(t *testing.T, seed uint64) *fileTrial {
	c := newStreamCluster(t, func(w *world) { w.lossWait, w.replicas = shortLossWait, three })
	f := &fileTrial{streamCluster: c, rng: rand.New(rand.NewPCG(seed, 60)), content: map[streamfile.ID][]byte{}}
	c.propose(queue.EncodeCommands(queue.Level{Level: level.Fifth}))
	c.publish(40)
	c.awaitFiles(4, c.ps...)
	f.want = c.checkStream(c.leader(), 1)
	for i := range 4 {
		id := fileOf(c.ps[0], i)
		f.files, f.content[id] = append(f.files, id), contentOf(t, c.ps[0], id)
	}
	return f
}

// chunksOf lists the chunks of an intact file. The index would only list its blocks, which have several chunks each.
func (f *fileTrial) chunksOf(id streamfile.ID) []streamfile.Block {
	scratch, err := streamfile.Open(memfs.New(1), "streams", streamfile.Config{})
	must(f, err)
	read := func(p []byte, offset int64) error { copy(p, f.content[id][offset:]); return nil }
	chunks, err := scratch.IntactBlocks(id, []streamfile.ReadFunc{read})
	if err != nil || len(chunks) != messagesPerSegment/4 {
		f.Fatalf("%s has %d chunks: %v", id, len(chunks), err)
	}
	return chunks
}

// damage returns a harmed copy of a file, or nil if the file is removed. The harm touches the bytes in [from, to).
func (f *fileTrial) damage(id streamfile.ID) (damaged []byte, from, to int) {
	damaged = slices.Clone(f.content[id])
	from = f.rng.IntN(len(damaged))
	to = min(from+1+f.rng.IntN(1<<f.rng.IntN(14)), len(damaged))
	switch f.rng.IntN(8) {
	case 0:
		return nil, 0, len(damaged)
	case 1:
		return damaged[:from], from, len(damaged)
	case 2: // another file's content
		return f.content[f.files[(slices.Index(f.files, id)+1)%len(f.files)]], 0, len(damaged)
	case 3: // the later chunks move
		return slices.Delete(damaged, from, to), from, to
	case 4:
		clear(damaged[:16]) // the header too
	case 5:
		damaged = append(damaged, damaged[:from]...)
	}
	for at := from; at < to; at++ {
		damaged[at] ^= 0x55
	}
	return damaged, from, to
}

// harm damages, cuts or removes a file on some replicas. It returns the messages whose chunks are touched on all of them.
func (f *fileTrial) harm(id streamfile.ID) (lost []uint64) {
	chunks := f.chunksOf(id)
	touched := make([]int, len(chunks))
	victims, same := f.rng.Perm(len(f.ps))[:[]int{1, 2, 3, 3, 3}[f.rng.IntN(5)]], f.rng.IntN(2) == 0
	var damaged []byte
	var from, to int
	for i, victim := range victims {
		if i == 0 || !same {
			damaged, from, to = f.damage(id)
		}
		if removeFile(f.T, f.ps[victim], id); damaged != nil {
			putFile(f.T, f.ps[victim], fileName(id), damaged)
		}
		for c, chunk := range chunks {
			if int(chunk.Offset) < to && from < int(chunk.Offset+chunk.Size) {
				touched[c]++
			}
		}
	}
	for _, victim := range victims {
		notice(f.T, f.ps[victim], id)
	}
	for c, chunk := range chunks {
		for seq := chunk.First; seq < chunk.Next && touched[c] == len(f.ps); seq++ {
			lost = append(lost, seq)
		}
	}
	return lost
}

// disturb restarts nodes, moves the leadership or lets time pass.
func (f *fileTrial) disturb() {
	for range f.rng.IntN(3) {
		switch p := f.ps[f.rng.IntN(len(f.ps))]; f.rng.IntN(3) {
		case 0:
			f.kill(p)
			time.Sleep(time.Duration(f.rng.IntN(5000)) * time.Millisecond)
			f.restart(p)
		case 1:
			if err := f.leader().group.transferTo(f.follower().id); err != nil {
				f.Log(err)
			}
		default:
			time.Sleep(time.Duration(f.rng.Int64N(int64(2 * shortLossWait))))
		}
	}
}

// putBack copies an intact file to one running or stopped replica. A running one may first see the file half written.
func (f *fileTrial) putBack(id streamfile.ID) {
	p := f.ps[f.rng.IntN(len(f.ps))]
	if f.rng.IntN(2) == 0 {
		putFile(f.T, p, fileName(id), f.content[id][:f.rng.IntN(int(id.Size))])
		time.Sleep(time.Duration(f.rng.IntN(10_000)) * time.Millisecond)
	}
	if f.rng.IntN(2) == 0 {
		f.kill(p)
		defer f.restart(p)
	}
	putFile(f.T, p, fileName(id), f.content[id])
}

// scrub makes the replicas notice all damage, which restarts make them forget.
func (f *fileTrial) scrub() {
	for _, p := range f.ps {
		must(f, p.group.archive.Repairer.ScrubOnce(f.Context(), 1<<30))
	}
	time.Sleep(5 * time.Second)
}

func (f *fileTrial) giveUpAll() {
	f.scrub()
	giveUp(f.T, f.ps[f.rng.IntN(len(f.ps))])
	time.Sleep(10 * time.Second)
}

func (f *fileTrial) awaitAll() {
	await(f, "all files on all replicas", 2*time.Minute, func() bool {
		time.Sleep(5 * time.Second) // for the return of the segments, whose files the scrub would not read before
		f.scrub()
		return !slices.ContainsFunc(f.ps, func(p *process) bool {
			return slices.ContainsFunc(f.files, func(id streamfile.ID) bool { return !slices.Contains(p.group.archive.StoredFiles(), id) })
		})
	})
}

// checkNothingIsSkipped checks that a reader passes over exactly the messages that the state no longer has.
func (f *fileTrial) checkNothingIsSkipped() {
	g := f.leader().group
	list, _ := replayStream(g, 1) // an error means that the reader has to wait
	g.Locked(func(s *queue.State) {
		before := uint64(0)
		for _, m := range list {
			if next, _ := s.Queue(theQueue).After(before); next.Seq < m.seq {
				f.Errorf("a reader skipped message %d", next.Seq)
			}
			before = m.seq
		}
	})
}

// checkReadable checks that each replica serves every chunk that is intact in some copy, even if the others are not given up yet.
func (f *fileTrial) checkReadable(mayLose map[uint64]bool) {
	f.scrub()
	for _, p := range f.ps {
		for seq := uint64(1); seq <= uint64(len(f.want)); seq += 4 {
			await(f, fmt.Sprintf("message %d on %s", seq, p.id), time.Minute, func() bool {
				var into queue.StreamBuffer
				err := p.group.ReadStream(theQueue, seq, &into, 1)
				return mayLose[seq] || (err == nil && len(into.Chunks) > 0 && into.Chunks[0].First == seq)
			})
		}
	}
}

// checkDelivered checks that each replica delivers every message at its offset, except for those that may be lost.
func (f *fileTrial) checkDelivered(mayLose map[uint64]bool) {
	f.Helper()
	awaitEqual(f, f.ps)
	for _, p := range f.ps {
		list, err := replayStream(p.group, 1)
		must(f, err)
		got := map[uint64]bool{}
		for _, read := range list {
			m, err := queue.DecodeMessage([]byte(read.encoded))
			must(f, err)
			if binary.BigEndian.Uint64(m.Body) != read.seq || (read.seq <= uint64(len(f.want)) && read != f.want[read.seq-1]) {
				f.Fatalf("%s delivers another message at %d", p.id, read.seq)
			}
			got[read.seq] = true
		}
		for seq := uint64(1); seq <= f.batches*4; seq++ {
			if !got[seq] && !mayLose[seq] {
				f.Fatalf("%s lacks message %d, whose chunk is intact in some copy", p.id, seq)
			}
		}
	}
}
