package streamarchive

import (
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/objectstore/manifest"
)

// maxArgumentBytes limits the names and strings of the arguments in a manifest. Even if JSON escapes each byte, the manifest stays readable.
const maxArgumentBytes = manifest.MaxBytes / 16

// remoteFacts are the parts of a stream's manifest that come from the group's state. They are comparable, so a change is cheap to detect.
type remoteFacts struct {
	vhost, name                    string
	maxAge, maxBytes, segmentBytes queue.Limit
	local                          queue.LocalLimits

	first, last uint64 // see manifest.Manifest
	objects     int
	former      string // cluster IDs, separated by spaces
}

// exist reports whether the stream has remote messages.
func (f *remoteFacts) exist() bool { return f.last > 0 && f.first <= f.last }

// follow updates the facts that need no scan of the segments. The caller holds the state lock.
func (f *remoteFacts) follow(q *queue.Queue) {
	s := q.Settings()
	f.vhost, f.name, f.maxAge, f.maxBytes, f.segmentBytes, f.local = s.VHost, s.Name, s.MaxAge, s.MaxLengthBytes, s.SegmentBytes, s.Local
	f.first = math.MaxUint64
	if oldest, ok := q.SegmentFrom(0); ok {
		f.first = max(oldest.First, q.First())
	}
}

func (f *remoteFacts) addFormer(uploader string) {
	if f.former != uploader && !slices.Contains(strings.Fields(f.former), uploader) {
		f.former = strings.TrimSpace(f.former + " " + uploader)
	}
}

func (f *remoteFacts) manifest(arguments map[string]any) *manifest.Manifest {
	return &manifest.Manifest{
		VHost: f.vhost, Name: f.name, Arguments: plainArguments(arguments),
		Settings: manifest.Settings{
			MaxAge: ageText(f.maxAge), MaxBytes: limitValue(f.maxBytes), SegmentBytes: limitValue(f.segmentBytes),
			LocalMaxAge: ageText(f.local.MaxAge), LocalMaxBytes: limitValue(f.local.MaxBytes),
		},
		First: f.first, Last: f.last, Objects: f.objects, FormerClusters: strings.Fields(f.former),
	}
}

func ageText(milliseconds queue.Limit) string {
	if !milliseconds.Set {
		return ""
	}
	return fmt.Sprintf("%ds", max(milliseconds.N/1000, 1))
}

func limitValue(l queue.Limit) *int64 {
	if !l.Set {
		return nil
	}
	return &l.N
}

// plainArguments returns the arguments that are strings, integers or booleans, as all arguments of streams are. The shortest come first, so
// that a client's own large arguments cannot displace those.
func plainArguments(arguments map[string]any) map[string]any {
	size := func(name string) int {
		text, _ := arguments[name].(string)
		return len(name) + len(text) + 8
	}
	var names []string
	for name, value := range arguments {
		if v := reflect.ValueOf(value); v.CanInt() || v.CanUint() || v.Kind() == reflect.String || v.Kind() == reflect.Bool {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	slices.SortStableFunc(names, func(a, b string) int { return size(a) - size(b) })
	plain, left := make(map[string]any), maxArgumentBytes
	for _, name := range names {
		if left -= size(name); left >= 0 {
			plain[name] = arguments[name]
		}
	}
	return plain
}
