//go:build system

package sim

import (
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"time"

	"github.com/warrenmq/warren/cluster/capture"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/cmd/restore"
	"github.com/warrenmq/warren/internal/health"
	"github.com/warrenmq/warren/internal/objectstore"
	"github.com/warrenmq/warren/internal/objectstore/manifest"
	"github.com/warrenmq/warren/internal/objectstore/memstore"
)

// restartAfter kills machines, changes their disks, and starts them again.
func (c tieredCluster) restartAfter(change func(*disk), machines ...*Machine) {
	c.t.Helper()
	for _, m := range machines {
		m.Kill()
		change(m.disk)
	}
	for _, m := range machines {
		m.Start()
	}
	if !c.awaitConverged() {
		c.t.FailNow()
	}
}

// moveAndAwaitClaim restarts a machine on a changed disk, and waits until it has renewed its claim.
func (c tieredCluster) moveAndAwaitClaim(m *Machine, move func(*disk)) {
	c.t.Helper()
	key := c.objects.keysWith(m.disk.incarnation)[0]
	var before []byte
	c.restartAfter(func(d *disk) {
		move(d)
		time.Sleep(time.Second) // a renewal may be in flight
		before = c.objects.Content(key)
	}, m)
	c.Await(2*time.Minute, m.Name+" renews its claim", func() bool { return !slices.Equal(c.objects.Content(key), before) })
}

func (s *objectStore) keysWith(part string) []string {
	return slices.DeleteFunc(s.Keys(), func(key string) bool { return !strings.Contains(key, part) })
}

// observe calls f for each request, one call at a time.
func (s *objectStore) observe(f func(op objectstore.Op, key string)) {
	var mu sync.Mutex
	s.SetFault(func(ctx context.Context, op objectstore.Op, key string) (objectstore.Cause, bool) {
		mu.Lock()
		f(op, key)
		mu.Unlock()
		return s.serve(ctx, op, key)
	})
}

func (c tieredCluster) awaitNoManifest() {
	c.Await(time.Minute, "the manifest is deleted", func() bool { return len(c.objects.keysWith("/manifests/")) == 0 })
}

func TestACopyOfAClusterChangesNoObjectUntilItClaimsThem(t *testing.T) {
	for name, makeCopy := range map[string]func(tieredCluster, *disk){
		"files": func(_ tieredCluster, d *disk) { d.fileCopies++ },
		"disks": func(c tieredCluster, d *disk) {
			d.mounts++
			for _, key := range c.objects.keysWith(d.incarnation) {
				time.AfterFunc(25*time.Second, func() { c.objects.SetContent(key, []byte("the original's next token")) })
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			withTieredStream(t, func(c tieredCluster) {
				segments := c.mustOffload()
				c.restartAfter(func(d *disk) { makeCopy(c, d) }, c.Machines...)
				c.objects.observe(func(op objectstore.Op, key string) {
					if op == objectstore.OpPut || op == objectstore.OpDelete {
						c.t.Errorf("the copy sent a %s for %s", op, key)
					}
				})
				c.publish(tieredMessages+1, tieredMessages+20)
				c.expectReplay(c.Machines[1], joined(1, tieredMessages+20))
				c.setLimit("max-length-bytes", tieredLocal)
				c.awaitReport(c.Machines[2], "/api/warren/stuck", health.ObjectsNotOwned)
				c.change(c.Machines[0], http.MethodDelete, "/api/queues/%2F/s", "")
				time.Sleep(2 * time.Minute)
				c.awaitReport(c.Machines[2], "/api/warren/stuck", "warrenctl claim_objects --force")
				c.expectObjects(segments, "after the copy has deleted the stream")

				c.objects.SetFault(c.objects.serve)
				mustCall(c.t, c.Machines[1], http.MethodPost, "/api/warren/object-store/claim", "", http.StatusNoContent, nil)
				c.awaitNoObjects("")
				c.awaitNoManifest()
				c.awaitHealthy()
			})
		})
	}
}

func TestAMovedClusterFreesTheBucketWithoutAnOperator(t *testing.T) {
	withTieredStream(t, func(c tieredCluster) {
		for _, m := range c.Machines {
			c.moveAndAwaitClaim(m, func(d *disk) { d.fileCopies++ })
		}
		for _, m := range c.Machines {
			c.moveAndAwaitClaim(m, func(d *disk) { d.mounts++ })
		}
		c.deleteStream()
		c.awaitNoManifest()
		c.awaitHealthy()
	})
}

// A reboot of all hosts looks like a disk snapshot whose original stays stopped.
func TestAClusterThatMayBeASnapshotUploadsButDelaysDeletions(t *testing.T) {
	withTieredStream(t, func(c tieredCluster) {
		before := len(c.mustOffload())
		c.restartAfter(func(d *disk) { d.mounts++ }, c.Machines...)
		c.publish(tieredMessages+1, tieredMessages+20)
		time.Sleep(90 * time.Second) // the nodes watch their claims
		segments := c.mustOffload()
		if len(segments) <= before {
			c.t.Errorf("%d segments are offloaded, and %d were before the reboot", len(segments), before)
		}
		c.change(c.Machines[0], http.MethodDelete, "/api/queues/%2F/s", "")
		c.awaitReport(c.Machines[2], "/api/warren/stuck", "free the space now with warrenctl claim_objects --force")
		c.restartAfter(func(*disk) {}, c.Machines...)
		time.Sleep(2 * time.Minute)
		c.awaitHealthy()
		c.expectObjects(segments, "after the cluster has deleted the stream")

		mustCall(c.t, c.Machines[1], http.MethodPost, "/api/warren/object-store/claim", "", http.StatusNoContent, nil)
		c.awaitNoObjects("")
		c.awaitNoManifest()
	})
}

// brokenFile is a backup whose transfer fails after some bytes.
type brokenFile struct {
	io.Reader
	io.Seeker
}

func TestANewClusterRestoresAStreamFromTheBucketAlone(t *testing.T) {
	withTieredStream(t, func(lost tieredCluster) {
		t, segments := lost.t, lost.mustOffload()
		lost.objects.SetContent(lost.objects.keysWith("/manifests/")[0], nil) // as after an upgrade
		lost.restartAfter(func(*disk) {}, lost.Machines...)
		lost.Await(2*time.Minute, "the manifest is written again", func() bool { return len(lost.objects.keysWith("/manifests/")) == 1 })
		lost.objects.observe(func(op objectstore.Op, key string) {
			if op == objectstore.OpPut && strings.Contains(key, "/manifests/") {
				t.Errorf("%s was written again, although nothing has changed", key)
			}
		})
		lost.restartAfter(func(*disk) {}, lost.Machines...)
		time.Sleep(20 * time.Second)
		lost.objects.SetFault(lost.objects.serve)
		for _, m := range lost.Machines {
			m.Kill()
		}
		gone, last := segments[1], segments[len(segments)-1].Last
		lost.objects.SetContent(gone.key(), nil)

		c := tieredCluster{NewCluster(t, *seed+1, 1), t}
		defer c.finish(t)
		withObjectStore(lost.objects)(c.Cluster)
		c.Start()
		if !c.AwaitReady(time.Minute) {
			return
		}
		m := c.Machines[0]
		bucket := capture.FromBucket(storeClient{c.objects, m.running()})
		entries, err := bucket.Manifests(t.Context(), "")
		if err != nil || len(entries) != 1 || entries[0].Name != "s" || entries[0].Last != last || *entries[0].Settings.LocalMaxBytes != tieredLocal {
			t.Fatalf("the manifests are %+v (error: %v)", entries, err)
		}
		for _, interrupted := range []bool{true, false, false} {
			s, err := bucket.Scan(t.Context(), entries[0], func(int64, int64) {})
			if err != nil {
				t.Fatal(err)
			}
			if want := []manifest.Gap{{FirstOffset: gone.First - 1, LastOffset: gone.Last - 1, Cause: manifest.Missing}}; !slices.Equal(s.Report.Gaps, want) {
				t.Errorf("the gaps are %v, want %v", s.Report.Gaps, want)
			}
			file, summary := s.Backup(t.Context(), []byte(`{"queues":[{"vhost":"/","name":"s","durable":true,"arguments":{"x-queue-type":"stream"}}]}`))
			var from io.ReadSeeker = file
			if interrupted {
				from = brokenFile{io.MultiReader(io.LimitReader(file, 500), iotest.ErrReader(errors.New("interrupted"))), file}
			}
			opts := restore.Options{Verified: summary, KeepDefinitions: true, Warn: func(string) {}, Progress: func(string, int64) {}}
			result, err := restore.Run(t.Context(), restoreNode{m: m}, from, opts)
			if err = errors.Join(err, file.Close()); (err != nil) != interrupted {
				t.Fatalf("restore: %v: %+v", err, result)
			}
		}
		c.expectReplay(m, joined(1, int(gone.First)-1)+" "+joined(int(gone.Last)+1, int(last)))
		k := readStream(c.Cluster, "by offset", m, int64(last-1), 10)
		defer k.Abort()
		expectDelivered(k, "from the last offset", joined(int(last), int(last)))
		c.deleteStream()
		lost.expectObjects(segments[2:], "after the restored stream was deleted")
	})
}

// Each object takes 20 s, and no leader lasts for a whole pass.
func TestTheScrubFindsAFlippedBitAcrossRestarts(t *testing.T) {
	withTieredStream(t, func(c tieredCluster) {
		segments := c.mustOffload()
		corrupt := segments[len(segments)-1]
		intact, flipped := c.objects.Content(corrupt.key()), c.objects.Content(corrupt.key())
		flipped[120] ^= 1 // in the first message, which a salvage cannot rebuild
		c.objects.SetContent(corrupt.key(), flipped)
		found := func() bool {
			return strings.Contains(c.Machines[2].request(http.MethodGet, "/api/warren/stuck", "").Body.String(), corrupt.file())
		}
		restarts := 0
		for ; !found() && restarts < 2*len(segments); restarts++ {
			for _, m := range c.Machines {
				m.Kill()
			}
			for _, m := range c.Machines {
				m.Start()
			}
			time.Sleep(22 * time.Second) // the cluster may not converge, because a leader that has found the corruption keeps its group
		}
		if !found() || restarts < 2 {
			c.t.Fatalf("after %d restarts, the corruption is found: %t", restarts, found())
		}
		const note = "found 1 object missing, corrupt or unreadable"
		c.awaitReport(c.Machines[1], "/api/warren/stuck", note)
		time.Sleep(21 * time.Second) // the next pass has begun, and skips the recalled segment
		c.awaitReport(c.Machines[1], "/api/warren/stuck", note)
		c.objects.SetContent(corrupt.key(), intact)
		c.awaitHealthy()
		c.expectReplay(c.Machines[1], joined(1, tieredMessages))
	}, func(cfg *node.Config) {
		cfg.ObjectStore.ScrubInterval, cfg.ObjectStore.ScrubRate = 30*time.Second, (256<<10)/20
	})
}

// The next leader skips the recalled segment, so it knows of the failure only from the stored progress.
func TestTheScrubsFailuresSurviveARestart(t *testing.T) {
	withTieredStream(t, func(c tieredCluster) {
		corrupt := c.mustOffload()[1]
		c.objects.SetContent(corrupt.key(), make([]byte, corrupt.Size))
		c.awaitReport(c.Machines[2], "/api/warren/stuck", corrupt.file())
		for _, m := range c.Machines {
			m.Kill()
		}
		for _, m := range c.Machines {
			m.Start()
		}
		if !c.AwaitReady(time.Minute) {
			return
		}
		c.awaitReport(c.Machines[1], "/api/warren/stuck", "found 1 object missing, corrupt or unreadable")
	}, func(cfg *node.Config) {
		cfg.ObjectStore.ScrubInterval, cfg.ObjectStore.ScrubRate = 30*time.Second, (256<<10)/20
	})
}

func TestTheScrubTellsAnUnreadableObjectFromAnOutage(t *testing.T) {
	withTieredStream(t, func(c tieredCluster) {
		unreadable := c.mustOffload()[0].key()
		c.objects.SetFault(memstore.Failing(objectstore.Denied))
		for range 20 {
			time.Sleep(15 * time.Second)
			if report := c.Machines[1].request(http.MethodGet, "/api/warren/stuck", "").Body.String(); strings.Contains(report, "corrupt or unreadable") {
				c.t.Fatalf("expired credentials count against intact objects: %s", report)
			}
		}
		c.objects.SetFault(func(ctx context.Context, op objectstore.Op, key string) (objectstore.Cause, bool) {
			if op == objectstore.OpGet && key == unreadable {
				return objectstore.Unreachable, false
			}
			return c.objects.serve(ctx, op, key)
		})
		c.Await(10*time.Minute, "the scrub skips the object", func() bool {
			time.Sleep(time.Second)
			return strings.Contains(c.Machines[1].request(http.MethodGet, "/api/warren/stuck", "").Body.String(), "found 1 object missing, corrupt or unreadable")
		})
		c.objects.SetFault(c.objects.serve)
		time.Sleep(2 * time.Minute)
		c.awaitHealthy()
	}, func(cfg *node.Config) { cfg.ObjectStore.ScrubInterval = time.Minute })
}
