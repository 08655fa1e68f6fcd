package mqttstate

import (
	"bytes"
	"testing"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
)

func TestAfterTheMoveRetainedChangesBecomeForwards(t *testing.T) {
	m := newMachine(t)
	retain := Retain{VHost: "/", Message: Message{Topic: "t", Payload: []byte("old"), Expiry: 1}}
	m.do(retain)
	if _, err := m.try(MoveRetained{Group: 1}); err == nil {
		t.Fatal("the messages moved below level 4")
	}
	m.Apply(&Batch{Header: m.header, Level: level.Fourth, Commands: []Command{MoveRetained{Group: 2}, MoveRetained{Group: 3}}}, anyVHost)
	m.refuse(retain, ErrRetainedMoved)
	m.wait(2)
	s := m.open(Open{Key: alice, Will: &Will{Message: Message{Topic: "t", Payload: []byte("gone")}, Retain: true}})
	m.do(Close{Key: alice, Generation: s.Generation})
	m.DeleteVHost("/")

	m.State = restored(t, m.State)
	for _, want := range []queue.RetainedAction{queue.RetainedMigrate, queue.RetainedPut, queue.RetainedDeleteVHost} {
		forwards := m.ForwardsAfter(0)
		if len(forwards) == 0 || forwards[0].Action != want {
			t.Fatalf("the forwards are %v, want action %d first", forwards, want)
		}
		m.do(RetainedForwarded{Through: forwards[0].Serial})
	}
	if m.RetainedGroup() != 2 || m.Stats() != (Stats{}) || m.willBytes != 0 || len(m.ForwardsAfter(0)) != 0 {
		t.Errorf("group %d, %+v, %d will bytes, forwards %v", m.RetainedGroup(), m.Stats(), m.willBytes, m.ForwardsAfter(0))
	}
}

func FuzzRetainedRequestAndReply(f *testing.F) {
	r := Retained{Message: Message{Topic: "t", Payload: []byte("x")}}
	f.Add((&RetainedRequest{Query: &RetainedQuery{Filter: "#"}, Commands: []Command{Retain{Message: r.Message}, RestoreRetained{Retained: r}}}).Encode())
	f.Add((&RetainedReply{Statuses: []queue.RetainedStatus{queue.RetainedDone}, Page: RetainedPage{Messages: []*Retained{&r}}}).Encode())
	f.Fuzz(func(t *testing.T, data []byte) {
		checkReencoding(t, data, DecodeRetainedRequest)
		checkReencoding(t, data, DecodeRetainedReply)
	})
}

func checkReencoding[T interface{ Encode() []byte }](t *testing.T, data []byte, decode func([]byte) (T, error)) {
	first, err := decode(data)
	if err != nil {
		return
	}
	second, err := decode(first.Encode())
	if err != nil || !bytes.Equal(first.Encode(), second.Encode()) {
		t.Fatalf("%+v was decoded as %+v, %v", first, second, err)
	}
}
