package queue

import (
	"reflect"
	"testing"
)

func TestMirroredClaimsSurviveASnapshotAndCanBeRemoved(t *testing.T) {
	l := &retainedLog{State: NewState(), t: t}
	stamp := Stamp{Producer: ProducerID{2}, Number: 3, Floor: 2}
	want := MirrorClaims{Queue: 1, Claims: []Claim{{Seq: 4, ClientID: "c", Session: ProducerID{1}, Stamp: stamp}}}
	l.commit(EncodeCommands(Configure{Queue: 1}, Freeze{Epoch: 1, Frozen: true}))
	if status := l.commit(EncodeCommands(want))[0].Status; status != ReadOnly {
		t.Errorf("without Mirroring: %v", status)
	}
	if status := l.commit(EncodeCommands(Mirroring{Epoch: 1}, want, want, MirrorClaims{Queue: 2}))[3].Status; status != NoQueue {
		t.Errorf("for an unknown queue: %v", status)
	}
	restored, err := RestoreState(l.AppendSnapshot(nil))
	if err != nil {
		t.Fatal(err)
	}
	if got := restored.OpenClaims(); !reflect.DeepEqual(got, []MirrorClaims{want}) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	l.commit(EncodeCommands(Mirroring{Epoch: 1}, MirrorClaims{}))
	if got := l.OpenClaims(); len(got) > 0 {
		t.Errorf("%+v are still open", got)
	}
}
