package group

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/internal/health"
)

func asideName(id streamfile.ID) string { return "streams/" + id.String() + ".orphan" }

// awaitTidy waits until a node has the given number of files, including those that are set aside.
func awaitTidy(t *testing.T, p *process, files int) {
	t.Helper()
	await(t, "the cleanup of "+p.id, 2*time.Minute, func() bool {
		names, err := p.w.disks[p.id].fs.ReadDir("streams")
		return err == nil && len(names) == files
	})
}

func TestAnIntactFileThatIsSetAsideIsUsedWithoutAnOperator(t *testing.T) {
	for _, c := range []struct {
		name             string
		removed, givenUp bool
	}{
		{"on a removed replica", true, false},
		{"on a removed replica, after it was given up", true, true},
		{"on a member", false, false},
		{"on a member, after it was given up", false, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				_, ps, l := archivedAt(t, level.Fifth, 0, 1, three...)
				holder, id := without(ps, l)[0], fileOf(l, 0)
				content := contentOf(t, l, id)
				if c.removed {
					rest := without(ps, holder)
					reconcile(t, ps, rest[0].id, rest[1].id)
					must(t, holder.host.Discard(theGroup))
					awaitTidy(t, holder, 0)
					ps = rest
				}
				for _, p := range ps {
					removeFile(t, p, id)
				}
				for _, p := range ps {
					notice(t, p, id)
				}
				if c.givenUp {
					giveUp(t, l)
					expectLedger(t, l, 0, messagesPerFile)
				}
				time.Sleep(5 * time.Second)
				putFile(t, holder, asideName(id), content)
				awaitFiles(t, 1, ps...)
				expectMessages(t, ps, messagesPerFile)
				expectLedger(t, l, 0, 0)
				await(t, "the deletion of the redundant copy", time.Minute, func() bool { return len(setAside(t, holder)) == 0 })
			})
		})
	}
}

func TestSalvagedPartsAreDeletedOnceTheWholeFileIsVerified(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w, ps, l := archivedAt(t, level.Fifth, 0, 1, three...)
		leaving, id := without(ps, l)[0], fileOf(l, 0)
		rest := without(ps, leaving)
		reconcile(t, ps, rest[0].id, rest[1].id)
		files := leaving.host.archives.Files
		blocks, err := files.IntactBlocks(id, []streamfile.ReadFunc{func(p []byte, at int64) error { return files.ReadRaw(id, p, at) }})
		must(t, err)
		parts, err := files.Extract(id, slices.Delete(blocks, 4, 5), 2)
		must(t, err)
		part := streamfile.IDOf(theGroup, &parts[1])
		putFile(t, l, asideName(part), contentOf(t, leaving, part)[:1000])
		must(t, w.disks[l.id].fs.Remove(fileName(id))) // wakes the node's watcher
		notice(t, l, id)
		must(t, leaving.host.Discard(theGroup))
		awaitFiles(t, 1, l)
		awaitTidy(t, leaving, 0)
		awaitTidy(t, l, 1)
	})
}

func TestSwappedFilesAreRepairedFromEachOther(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, ps, p := archivedAt(t, level.Fifth, 0, 2, "a@1")
		a, b := fileOf(p, 0), fileOf(p, 1)
		first, second := contentOf(t, p, a), contentOf(t, p, b)
		putFile(t, p, fileName(a), second)
		putFile(t, p, fileName(b), first)
		notice(t, p, a)
		time.Sleep(3 * shortLossWait)
		expectMessages(t, ps, 2*messagesPerFile)
		expectLedger(t, p, 0, 0)
		awaitTidy(t, p, 2)
	})
}

func TestASalvageOutlivesTheCorruptFileAndARestart(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w, _, p := archivedAt(t, level.Fifth, 0, 1, "a@1")
		id := fileOf(p, 0)
		flipBit(t, p, id, inMessage(4))
		notice(t, p, id)
		time.Sleep(shortLossWait / 2)
		p.stop()
		removeFile(t, p, id)
		p = w.start(p.id, p.id)
		time.Sleep(shortLossWait / 2)
		expectUnavailable(t, p, id, health.FileAbsent, "4", false)
		giveUp(t, p)
		expectMessages(t, []*process{p}, messagesPerFile, 5)
	})
}

// The file loses its index and its last chunk, which has the messages 37 to 40.
func TestSeeksAndTheLastChunkOfASalvagedFile(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newStreamCluster(t)
		c.propose(queue.EncodeCommands(queue.Level{Level: level.Fifth}))
		c.publish(10)
		c.awaitFiles(1, c.ps...)
		l := c.leader()
		id, want := fileOf(l, 0), c.checkStream(l, 1)
		content := contentOf(t, l, id)
		content[len(content)*45/100] ^= 1 // in the messages 17 to 20
		for _, p := range c.ps {
			putFile(t, p, fileName(id), content[:len(content)-2000])
		}
		for _, p := range c.ps { // only now, or a repair could fetch an intact copy
			notice(t, p, id)
		}
		time.Sleep(10 * time.Second)
		for first := uint64(1); first <= 37; first += 4 {
			seq, err := l.group.SeekStream(theQueue, time.Unix(0, want[first-1].at))
			if waits := first == 17 || first == 21 || first == 37; waits != errors.Is(err, ErrCannotServe) || (!waits && seq != first) {
				t.Errorf("a seek to the time of message %d returned %d, %v", first, seq, err)
			}
		}
		giveUp(t, l)
		l.group.Locked(func(s *queue.State) {
			if _, lastChunk, _ := s.Queue(theQueue).Bounds(); lastChunk != 33 {
				t.Errorf("the last chunk starts at %d, want 33", lastChunk)
			}
		})
	})
}
