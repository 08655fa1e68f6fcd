package streamimport

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/cluster/log/memfs"
	"github.com/warrenmq/warren/internal/objectstore"
	"github.com/warrenmq/warren/internal/objectstore/manifest"
	"github.com/warrenmq/warren/internal/objectstore/memstore"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// rig is a stream in a bucket. Each message's body begins with its sequence number, which is also its time.
type rig struct {
	testing.TB
	store     *memstore.Store
	entry     manifest.Entry
	bodyBytes int
}

func newRig(t testing.TB, last uint64, objects int) *rig {
	return &rig{TB: t, store: new(memstore.Store), bodyBytes: 10 << 10, entry: manifest.Entry{
		Location: manifest.Location{Cluster: "cluster", Group: 1, Stream: 7},
		Manifest: manifest.Manifest{VHost: "/", Name: "s", First: 1, Last: last, Objects: objects, FormerClusters: []string{"former"}},
	}}
}

// upload returns the object's key.
func (r *rig) upload(uploader string, first, last uint64, chunked bool) string {
	return r.uploadPart(uploader, queue.Segment{First: first, Last: last, Chunked: chunked}, first, last)
}

// uploadPart uploads a range of a segment, as a salvage does.
func (r *rig) uploadPart(uploader string, whole queue.Segment, first, last uint64) string {
	whole.Queue = 7
	disk, err := streamfile.Open(memfs.New(1), "streams", streamfile.Config{})
	must(r, err)
	w, err := disk.CreateFor(1, &whole)
	must(r, err)
	w.SkipTo(first)
	body := make([]byte, r.bodyBytes)
	for seq := first; seq <= last; seq++ {
		binary.BigEndian.PutUint64(body, seq)
		var b queue.Builder
		b.Add([]queue.ID{7}, &queue.Message{Body: body, TTL: queue.NoTTL})
		data, err := queue.EncodedMessage(b.Seal(queue.Session{Incarnation: 1, Epoch: 1}, 1), 0)
		must(r, err)
		must(r, w.Append(&queue.StreamChunk{First: seq, Count: 1, At: int64(seq), Data: data}))
	}
	segment, err := w.Finish()
	must(r, errors.Join(err, w.Close()))
	id := streamfile.IDOf(1, &segment)
	content := make([]byte, id.Size)
	must(r, disk.ReadRaw(id, content, 0))
	r.store.SetContent(id.ObjectKey(uploader), content)
	return id.ObjectKey(uploader)
}

func (r *rig) flip(key string, at int) {
	content := r.store.Content(key)
	content[at] ^= 1
	r.store.SetContent(key, content)
}

func (r *rig) scan() *Stream {
	r.Helper()
	s, err := Bucket{Store: r.store}.Scan(context.Background(), r.entry, func(int64, int64) {})
	must(r, err)
	return s
}

// offsets reads a stream's backup, and checks it against its summary.
func (r *rig) offsets(s *Stream) (offsets []uint64, err error) {
	file, summary := s.Backup(context.Background(), []byte("{}"))
	defer file.Close()
	reader, err := backup.NewReader(file)
	for err == nil {
		var record backup.Record
		record, err = reader.Next()
		if m, ok := record.(*backup.Message); ok {
			if binary.BigEndian.Uint64(m.Body) != m.Seq || m.Enqueued.UnixNano() != int64(m.Seq) {
				r.Errorf("message %d has another body, or the time %v", m.Seq, m.Enqueued)
			}
			offsets = append(offsets, m.Seq-1)
		}
	}
	if err != io.EOF {
		return offsets, err
	}
	if reader.Totals() != summary.Totals {
		r.Errorf("the backup has %+v, and its summary %+v", reader.Totals(), summary.Totals)
	}
	return offsets, nil
}

// expect checks the gaps, and that the backup has every other offset of the given ranges.
func (r *rig) expect(s *Stream, gaps string, ranges ...[2]uint64) {
	r.Helper()
	var want []uint64
	for _, span := range ranges {
		for offset := span[0]; offset <= span[1]; offset++ {
			if !slices.ContainsFunc(s.Report.Gaps, func(g manifest.Gap) bool { return g.FirstOffset <= offset && offset <= g.LastOffset }) {
				want = append(want, offset)
			}
		}
	}
	var reported []string
	for _, g := range s.Report.Gaps {
		reported = append(reported, fmt.Sprintf("%s %d-%d", g.Cause, g.FirstOffset, g.LastOffset))
	}
	got, err := r.offsets(s)
	if err != nil || !slices.Equal(got, want) || (gaps != "any" && fmt.Sprint(reported) != gaps) {
		r.Errorf("got the offsets %v with the gaps %v (error: %v), want %v with %s", got, reported, err, want, gaps)
	}
	if n := r.store.Requests(objectstore.OpPut) + r.store.Requests(objectstore.OpDelete); n > 0 {
		r.Errorf("%d requests have changed the bucket", n)
	}
}

func TestGapsAreReportedExactly(t *testing.T) {
	r := newRig(t, 80, 8)
	r.upload("former", 11, 20, false)
	r.flip(r.upload("cluster", 21, 30, true), 45<<10)  // one chunk, and the rest of its block
	r.flip(r.upload("cluster", 31, 40, false), 45<<10) // one block
	r.flip(r.upload("cluster", 41, 50, true), 10)      // the header
	cut := r.upload("cluster", 61, 65, true)
	r.store.SetContent(cut, r.store.Content(cut)[:100])
	r.upload("cluster", 66, 70, true)
	r.expect(r.scan(), "[missing 0-9 corrupt 24-25 corrupt 33-35 corrupt 40-49 missing 50-59 corrupt 60-64 missing 70-79]", [2]uint64{0, 79})
}

func TestOnlyTheStreamsOwnMessagesAreImported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, epochSeqs+5, 3)
		r.entry.First = 13
		r.upload("cluster", 1, 10, true) // awaits its deletion
		r.upload("former", 11, 20, true)
		r.upload("cluster", 11, 20, true)
		r.upload("cluster", 21, 30, true)
		time.Sleep(time.Second)
		abandoned := r.upload("former", 21, 35, true)
		r.upload("cluster", epochSeqs+1, epochSeqs+5, true)
		r.upload("cluster", epochSeqs+6, epochSeqs+8, true) // newer than the manifest
		s := r.scan()
		r.expect(s, "[]", [2]uint64{12, 29}, [2]uint64{epochSeqs, epochSeqs + 7})
		if !slices.Equal(s.Report.Superseded, []string{abandoned}) {
			t.Errorf("the superseded objects are %q", s.Report.Superseded)
		}
	})
}

// Copying a bucket can leave its objects with any modification times.
func TestModificationTimesDoNotChooseAmongOverlappingObjects(t *testing.T) {
	type upload struct {
		uploader    string
		first, last uint64
		fate        string // "superseded", "corrupt" (and superseded), "conflict", or "" if the object is restored
		of          queue.Segment
	}
	whole, rewritten := queue.Segment{First: 11, Last: 20}, queue.Segment{First: 11, Last: 20, Newest: 1}
	for _, tt := range []struct {
		name    string
		last    uint64 // in the manifest
		uploads []upload
		gaps    string
	}{
		{"the manifest ends in one history", 30, []upload{
			{first: 11, last: 18}, {first: 19, last: 30}, {first: 11, last: 20, fate: "superseded"}, {first: 21, last: 35, fate: "superseded"}}, "[]"},
		{"the manifest ends in the longer history", 35, []upload{{first: 11, last: 35}, {first: 11, last: 30, fate: "superseded"}}, "[]"},
		{"a forced recovery has changed the cluster ID", 20, []upload{
			{first: 11, last: 20}, {uploader: "former", first: 11, last: 20, of: rewritten, fate: "superseded"}}, "[]"},
		{"a salvage has cut up a corrupt object", 30, []upload{
			{first: 11, last: 20, fate: "corrupt"}, {first: 11, last: 13, of: whole}, {first: 17, last: 19, of: whole}, {first: 21, last: 30}},
			"[missing 13-15 missing 19-19]"},
		{"a salvaged object is intact again", 30, []upload{
			{first: 11, last: 20}, {first: 11, last: 13, of: whole, fate: "superseded"}, {first: 17, last: 20, of: whole, fate: "superseded"},
			{first: 21, last: 30}}, "[]"},
		{"two histories have the same ranges", 20, []upload{
			{first: 11, last: 20, fate: "conflict"}, {first: 11, last: 20, of: rewritten, fate: "conflict"}}, ""},
		{"two histories are newer than the manifest", 10, []upload{
			{first: 11, last: 20, fate: "conflict"}, {first: 11, last: 25, fate: "conflict"}}, ""},
		{"two histories end before a jump", epochSeqs + 5, []upload{
			{first: 11, last: 20, fate: "conflict"}, {first: 11, last: 25, fate: "conflict"}, {first: epochSeqs + 1, last: epochSeqs + 5}}, ""},
	} {
		for _, order := range []string{"forward", "backward"} {
			slices.Reverse(tt.uploads)
			t.Run(tt.name+"/"+order, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					r := newRig(t, tt.last, 0)
					r.upload("former", 1, 10, true)
					keys := make(map[string][]string)
					for _, u := range tt.uploads {
						time.Sleep(time.Second)
						segment := queue.Segment{First: cmp.Or(u.of.First, u.first), Last: cmp.Or(u.of.Last, u.last), Newest: u.of.Newest, Chunked: true}
						key := r.uploadPart(cmp.Or(u.uploader, "cluster"), segment, u.first, u.last)
						if u.fate == "corrupt" {
							r.flip(key, 10)
							u.fate = "superseded"
						}
						keys[u.fate] = append(keys[u.fate], key)
					}
					if conflict := keys["conflict"]; conflict != nil {
						_, err := Bucket{Store: r.store}.Scan(t.Context(), r.entry, func(int64, int64) {})
						if err == nil || !strings.Contains(err.Error(), conflict[0]) || !strings.Contains(err.Error(), conflict[1]) {
							t.Fatalf("got %v, want a refusal that names %q", err, conflict)
						}
						must(t, r.store.Delete(t.Context(), conflict[0])) // the remedy
						r.scan()
						return
					}
					s := r.scan()
					r.expect(s, tt.gaps, [2]uint64{0, tt.last - 1})
					if got, want := slices.Sorted(slices.Values(s.Report.Superseded)), slices.Sorted(slices.Values(keys["superseded"])); !slices.Equal(got, want) {
						t.Errorf("the superseded objects are %q, want %q", got, want)
					}
				})
			})
		}
	}
}

// A restore continues by position, so a backup must have the messages of its scan or fail, and other messages need another ID.
func TestABackupNeverDiffersFromItsScan(t *testing.T) {
	r := newRig(t, 10, 1)
	key := r.upload("cluster", 1, 10, true)
	id := func(s *Stream) [16]byte {
		_, summary := s.Backup(t.Context(), nil)
		return summary.Header.ID
	}
	intact := r.scan()
	r.flip(key, 45<<10)
	if got, err := r.offsets(intact); !errors.Is(err, streamfile.ErrCorrupt) || len(got) > 4 {
		t.Errorf("after the corruption, the backup has the offsets %v, and the error is %v", got, err)
	}
	corrupt := r.scan()
	r.flip(key, 45<<10)
	r.expect(corrupt, "[corrupt 4-5]", [2]uint64{0, 9})
	if id(intact) == id(corrupt) || id(intact) != id(r.scan()) {
		t.Error("the ID does not follow the messages")
	}
}

func TestAFailingStoreIsNotAGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 10, 1)
		r.upload("cluster", 1, 10, true)
		for _, cause := range []objectstore.Cause{objectstore.Unreachable, objectstore.Denied} {
			r.store.SetFault(memstore.Failing(cause, objectstore.OpGet))
			if _, err := (Bucket{Store: r.store}).Scan(t.Context(), r.entry, func(int64, int64) {}); objectstore.CauseOf(err) != cause {
				t.Errorf("the scan returned %v, want %s", err, cause)
			}
		}
		requests := 0
		r.store.SetFault(func(_ context.Context, op objectstore.Op, _ string) (objectstore.Cause, bool) {
			if requests++; op == objectstore.OpGet && requests%2 == 0 {
				return objectstore.Unreachable, false
			}
			return "", false
		})
		r.expect(r.scan(), "[]", [2]uint64{0, 9})
	})
}

func TestACorruptManifestHidesNoOther(t *testing.T) {
	r := newRig(t, 10, 1)
	content, err := r.entry.Encode()
	must(t, err)
	r.store.SetContent(r.entry.Key(), content)
	r.store.SetContent(manifest.Location{Cluster: "other", Group: 1, Stream: 7}.Key(), content[1:])
	all, err := Bucket{Store: r.store}.Manifests(t.Context(), "")
	if err != nil || len(all) != 2 || all[0].Name != "s" || all[1].Err == nil {
		t.Errorf("the manifests are %+v (error: %v)", all, err)
	}
	if one, err := (Bucket{Store: r.store}).Manifests(t.Context(), "cluster"); err != nil || len(one) != 1 {
		t.Errorf("one cluster's manifests are %+v (error: %v)", one, err)
	}
}

func TestObjectsWithoutAManifestAreReported(t *testing.T) {
	r := newRig(t, 20, 2)
	r.upload("former", 1, 10, true)
	r.upload("cluster", 11, 20, true)
	r.store.SetContent("cluster/claims/node", []byte("token"))
	for cluster, want := range map[string]int{"": 2, "cluster": 1} {
		entries, err := Bucket{Store: r.store}.Manifests(t.Context(), cluster)
		if err != nil || len(entries) != want || !strings.Contains(fmt.Sprint(entries[0].Err), "below cluster/1/7/ have no manifest") {
			t.Errorf("cluster %q has the streams %+v (error: %v)", cluster, entries, err)
		}
	}
	content, err := r.entry.Encode()
	must(t, err)
	r.store.SetContent(r.entry.Key(), content)
	if entries, err := (Bucket{Store: r.store}).Manifests(t.Context(), ""); err != nil || len(entries) != 1 || entries[0].Err != nil {
		t.Errorf("with the manifest, the streams are %+v (error: %v)", entries, err)
	}
}

func TestANewerObjectDoesNotHideOneThatIsMissingBesideAJump(t *testing.T) {
	r := newRig(t, epochSeqs+5, 3)
	r.upload("cluster", 1, 10, true)
	missing := r.upload("cluster", 11, 20, true)
	r.upload("cluster", epochSeqs+1, epochSeqs+5, true)
	r.upload("cluster", epochSeqs+6, epochSeqs+8, true)
	if report := r.scan().Report; len(report.Gaps) > 0 || !slices.Equal(report.Jumps, []manifest.Jump{{FirstOffset: 20, LastOffset: epochSeqs - 1}}) {
		t.Errorf("with all objects, the report is %+v", report)
	}
	r.store.SetContent(missing, nil)
	r.expect(r.scan(), fmt.Sprintf("[missing 10-%d]", uint64(epochSeqs-1)), [2]uint64{0, 9}, [2]uint64{epochSeqs, epochSeqs + 7})
}

func TestAnUnreadableObjectIsAGapOnlyOnRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 30, 3)
		r.upload("cluster", 1, 10, true)
		unreadable := r.upload("cluster", 11, 20, true)
		r.upload("cluster", 21, 30, true)
		scan := func(skip bool) (*Stream, error) {
			return Bucket{Store: r.store, SkipUnreadable: skip}.Scan(t.Context(), r.entry, func(int64, int64) {})
		}
		for _, cause := range []objectstore.Cause{objectstore.Failed, objectstore.Unreachable, objectstore.Denied} {
			r.store.SetFault(func(_ context.Context, _ objectstore.Op, key string) (objectstore.Cause, bool) {
				if key == unreadable {
					return cause, false
				}
				return "", false
			})
			if _, err := scan(false); !errors.Is(err, manifest.ErrUnreadable) {
				t.Errorf("%s: the scan returned %v", cause, err)
			}
			s, err := scan(true)
			must(t, err)
			r.expect(s, "[unreadable 10-19]", [2]uint64{0, 29})

			r.store.SetFault(memstore.Failing(cause, objectstore.OpGet))
			if _, err := scan(true); err == nil || errors.Is(err, manifest.ErrUnreadable) {
				t.Errorf("%s for all objects: the scan returned %v", cause, err)
			}
		}
	})
}

func TestAnUnreadableOriginalIsNotReplacedByItsSalvagedParts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, whole := newRig(t, 20, 0), queue.Segment{First: 1, Last: 20, Chunked: true}
		original := r.uploadPart("cluster", whole, 1, 20)
		r.uploadPart("cluster", whole, 1, 13)
		r.uploadPart("cluster", whole, 17, 20)
		r.store.SetFault(func(_ context.Context, _ objectstore.Op, key string) (objectstore.Cause, bool) {
			if key == original {
				return objectstore.Failed, false
			}
			return "", false
		})
		if _, err := (Bucket{Store: r.store}).Scan(t.Context(), r.entry, func(int64, int64) {}); !errors.Is(err, manifest.ErrUnreadable) {
			t.Errorf("the scan returned %v", err)
		}
	})
}

// Whatever an object contains, each offset is either restored intact or reported.
func FuzzObject(f *testing.F) {
	seeds := newRig(f, 5, 1)
	seeds.bodyBytes = 8
	keys := map[bool]string{false: seeds.upload("cluster", 1, 5, false), true: seeds.upload("cluster", 1, 5, true)}
	for chunked, key := range keys {
		f.Add(chunked, seeds.store.Content(key))
		seeds.flip(key, 150)
		f.Add(chunked, seeds.store.Content(key))
	}
	f.Fuzz(func(t *testing.T, chunked bool, content []byte) {
		r := newRig(t, 5, 1)
		r.store.SetContent(keys[chunked], content)
		r.expect(r.scan(), "any", [2]uint64{0, 4})
	})
}
