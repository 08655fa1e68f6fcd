//go:build system

package sim

import (
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// A promotion finds the two unacknowledged messages ready, which takes the queue over its limit.
func TestAPromotionDropsNothingFromAQueueOverItsLengthLimit(t *testing.T) {
	for name, limit := range map[string]wire.Table{"messages": {"x-max-length": int32(2)}, "bytes": {"x-max-length-bytes": int32(2)}} {
		t.Run(name, func(t *testing.T) {
			acrossPromotions(t, func(p pairTest, s *Script) func(bool) {
				s.fillQueue("jobs", limit, "1", "2")
				s.Must(&wire.BasicGet{Queue: "jobs"})
				s.Must(&wire.BasicGet{Queue: "jobs"})
				s.fillQueue("jobs", limit, "3", "4")
				return func(bool) {
					s := p.west.client()
					for _, step := range [][2]string{{"", "1 2 3 4"}, {"5 6", "1 2 3 4 5 6"}, {"7", "2 3 4 5 6 7"}, {"8 9 a b", "a b"}} {
						for id := range strings.FieldsSeq(step[0]) {
							s.fillQueue("jobs", limit, id)
						}
						time.Sleep(3 * time.Second)
						p.expectQueue(p.west, "jobs", step[1])
					}
				}
			})
		})
	}
}
