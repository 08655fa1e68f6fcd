package queue

import (
	"reflect"
	"testing"
)

func TestJoinedBatchEqualsItsParts(t *testing.T) {
	var b Builder
	b.Add([]ID{1}, &Message{Body: []byte("body"), TTL: NoTTL})
	control, publish := EncodeCommands(Settle{Queue: 1, Kind: Ack, Ranges: []Range{{1, 2}}}), b.Seal(Session{1, 1}, 7)
	var want []Command
	for _, part := range [][]byte{control, publish} {
		commands, err := Decode(part)
		if err != nil {
			t.Fatal(err)
		}
		want = append(want, commands...)
	}
	joined := JoinPublish(control, publish)
	if got, err := Decode(joined); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("Decode = %+v, %v; want %+v", got, err, want)
	}
	for _, stored := range [][]byte{joined, Thin(joined, []uint32{0})} {
		if m, err := ReadMessage(stored, 0); err != nil || string(m.Body) != "body" {
			t.Errorf("ReadMessage = %q, %v", m.Body, err)
		}
	}
	for _, other := range [][]byte{nil, control, joined, carriedBodies("a")} {
		if JoinPublish(control, other) != nil {
			t.Errorf("joined % x, which is not the publish batch of a session", other)
		}
	}
}
