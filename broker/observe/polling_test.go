package observe

import (
	"reflect"
	"testing"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/stats"
)

func TestPollingRhythm(t *testing.T) {
	// Each character is a second: a get, an ack, a requeue, an empty get, or a new consumer.
	for script, want := range map[string]*Polling{
		"....":                  nil,
		"gr..gr..":              nil,
		"e...e.c.":              nil,
		"e..":                   {Idle: 2},
		"e...ee..":              {Idle: 2, Usual: 4},
		"e..eeeeeeeeeeeeeeeeee": {Usual: 1},
		"g....ag..":             {Idle: 2, Usual: 5, Held: 2},
		"gegegege":              {Usual: 2, Held: 7},
	} {
		var p *polls
		var f leader.Figures
		for i, step := range script {
			switch step {
			case 'g':
				f.Events[stats.Get]++
				f.Unacked++
			case 'a':
				f.Events[stats.Ack]++
				f.Unacked--
			case 'r':
				f.Unacked--
			case 'e':
				f.Events[stats.GetEmpty]++
			case 'c':
				f.Consumers++
			}
			p = p.note(&f, int64(i+1))
		}
		if got := p.at(int64(len(script))); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %+v, want %+v", script, got, want)
		}
	}
}
