package mqttstate

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/level"
)

func TestLongTopicsNeedLevel4(t *testing.T) {
	m, key := Message{Topic: strings.Repeat("t", 256), Payload: []byte("x")}, Key{"/", "c"}
	shares := []Share{{Name: "g", Filter: m.Topic}}
	for _, c := range []Command{
		Retain{VHost: "/", Message: m},
		RestoreRetained{VHost: "/", Retained: Retained{m, time.Unix(1, 0)}},
		Open{Key: key, Connection: "second", Will: &Will{Message: m}},
		Update{Key: key, Generation: 2, Join: shares},
		RestoreSession{Key: key, Shares: shares},
	} {
		for clusterLevel, want := range map[uint64]error{level.Third: ErrInvalid, level.Fourth: nil} {
			header := Header{Limits: Limits{}.WithDefaults(), Process: Process{Node: "a"}}
			batch := &Batch{Header: header, Level: clusterLevel, Commands: []Command{Open{Key: key, Connection: "first"}, c}}
			if outcomes, _ := New().Apply(batch, func(string) bool { return true }); !errors.Is(outcomes[1].Err, want) {
				t.Errorf("%T at level %d: got %v, want %v", c, clusterLevel, outcomes[1].Err, want)
			}
		}
	}
}
