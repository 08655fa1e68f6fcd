package management

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/topology"
)

func TestSamplesAndAveragesOmitUnknownTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newLedWorld(t)
		q := w.declare(topology.Queue{VHost: "/", Name: "q", Group: 1})
		check := func(path string, avg float64, want ...uint64) {
			t.Helper()
			var got struct {
				Lengths details `json:"messages_details"`
			}
			_, body := w.do("GET /api/" + path + "?lengths_age=60&lengths_incr=5")
			w.must(json.Unmarshal([]byte(body), &got))
			var values []uint64
			for _, s := range got.Lengths.Samples {
				values = append(values, s.Sample)
			}
			if !slices.Equal(values, want) || *got.Lengths.Avg != avg {
				t.Errorf("%s: samples %v with the average %v, want %v and %v", path, values, *got.Lengths.Avg, want, avg)
			}
		}
		time.Sleep(7500 * time.Millisecond)
		w.publish(q, 100)
		time.Sleep(5 * time.Second)
		w.lead(1, "n1")
		time.Sleep(5 * time.Second)
		check("queues/%2F/q", 100, 100)
		check("vhosts/%2F", 50, 100, 100, 0, 0)
	})
}

func TestANewQueueHasItsCurrentLengthAsASample(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newLedWorld(t)
		time.Sleep(7500 * time.Millisecond)
		w.publish(w.declare(topology.Queue{VHost: "/", Name: "q", Group: 1}), 3)
		w.lead(1, "n1")
		for range 3 {
			want := fmt.Sprintf(`"samples":[{"sample":3,"timestamp":%d000}]`, time.Now().Unix())
			w.steps([]step{{"GET /api/queues/%2F/q?lengths_age=1800&lengths_incr=30&columns=messages_details", 200, want}})
			time.Sleep(time.Second)
		}
	})
}

func TestSumOfDetailsKeepsOnlyCommonTimes(t *testing.T) {
	sum := details{Samples: []sample{{1, 3000}, {2, 2000}, {3, 1000}}}
	sum.add(&details{Samples: []sample{{10, 3000}, {30, 1000}, {40, 0}}})
	if want := []sample{{11, 3000}, {33, 1000}}; !slices.Equal(sum.Samples, want) {
		t.Errorf("%v, want %v", sum.Samples, want)
	}
}
