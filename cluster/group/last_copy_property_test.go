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
// never skip a message that was not given up. Only messages of chunks that are harmed on every replica may be given up. A file that is put
// back on one replica restores them on all.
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

// harm damages, cuts or removes a file on some replicas. It returns the messages whose chunks are touched on all of them.
func (f *fileTrial) harm(id streamfile.ID) (lost []uint64) {
	content := f.content[id]
	blocks, err := streamfile.Blocks(id, func(p []byte, offset int64) error { copy(p, content[offset:]); return nil })
	must(f, err)
	touched := make([]int, len(blocks))
	victims, same := f.ps[:[]int{1, 2, 3, 3, 3}[f.rng.IntN(5)]], f.rng.IntN(2) == 0
	var kind, from, to int
	for i, p := range victims {
		if i == 0 || !same {
			kind, from = f.rng.IntN(5), f.rng.IntN(len(content))
			to = min(from+1+f.rng.IntN(1<<f.rng.IntN(14)), len(content))
		}
		damaged := slices.Clone(content)
		switch kind {
		case 0:
			from, to = 0, len(content)
		case 1:
			damaged, to = damaged[:from], len(content)
		case 2: // the header too
			clear(damaged[:16])
			fallthrough
		default:
			for at := from; at < to; at++ {
				damaged[at] ^= 0x55
			}
		}
		if removeFile(f.T, p, id); kind != 0 {
			putFile(f.T, p, fileName(id), damaged)
		}
		for b, block := range blocks {
			if int(block.Offset) < to && from < int(block.Offset+block.Size) {
				touched[b]++
			}
		}
	}
	for _, p := range victims {
		notice(f.T, p, id)
	}
	for b, block := range blocks {
		for seq := block.First; seq < block.Next && touched[b] == len(f.ps); seq++ {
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

// putBack copies an intact file to one running or stopped replica.
func (f *fileTrial) putBack(id streamfile.ID) {
	p := f.ps[f.rng.IntN(len(f.ps))]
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
