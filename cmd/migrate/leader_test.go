package migrate

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/warrenmq/warren/cmd/control"
)

const allOnline = `{"state":"running","members":["a","b"],"online":["a","b"]}`

// poll holds RabbitMQ's responses to one check. A number stands for an error status, and "" for a request that must not be made.
type poll struct{ queue, raft string }

func scriptedSource(t *testing.T, polls ...poll) *broker {
	var count atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var body string
		if strings.HasSuffix(r.URL.Path, "/status") {
			body = polls[count.Load()-1].raft
		} else if i := int(count.Add(1)) - 1; i < len(polls) {
			body = polls[i].queue
		}
		if status, err := strconv.Atoi(body); err == nil {
			w.WriteHeader(status)
		} else if fmt.Fprint(w, body); body == "" {
			t.Errorf("unexpected request for %s", r.URL)
		}
	}))
	t.Cleanup(server.Close)
	api, err := control.NewRemote(server.URL, nil)
	check(t, err)
	return &broker{Endpoint: Endpoint{API: api}, title: "the source"}
}

func raftState(state string, last, applied int) poll {
	return poll{allOnline, fmt.Sprintf(`[{"Raft State":"noproc","Last Log Index":"","Last Applied":""},{"Raft State":%q,"Last Log Index":%d,"Last Applied":%d}]`, state, last, applied)}
}

func TestAQuorumQueueIsReadyWhenALeaderHasAppliedItsLog(t *testing.T) {
	for name, polls := range map[string][]poll{ // only the last one is ready
		"idle":          {raftState("leader", 7, 7)},
		"election":      {raftState("follower", 7, 7), raftState("pre_vote", 7, 7), raftState("leader", 8, 7), raftState("leader", 8, 8)},
		"busy":          {raftState("leader", 100, 40), raftState("leader", 200, 99), raftState("leader", 300, 250)},
		"older version": {{`{"state":"down"}`, ""}, {`{"state":"minority"}`, ""}, {allOnline, "404"}},
		"replica stops": {{allOnline, "500"}, {`{"state":"running","members":["a","b","c"],"online":["a","b"]}`, ""}},
	} {
		leader := leaderCheck{source: scriptedSource(t, polls...), queue: queueName{"/", "q"}}
		for i, p := range polls {
			if ready, err := leader.ready(t.Context()); err != nil || ready != (i == len(polls)-1) {
				t.Errorf("%s: got %v and %v after %v", name, ready, err, p)
			}
		}
	}
	for _, p := range []poll{{"404", ""}, {allOnline, "401"}} {
		leader := leaderCheck{source: scriptedSource(t, p), queue: queueName{"/", "q"}}
		if ready, err := leader.ready(t.Context()); ready || err == nil {
			t.Errorf("got %v and %v after %v, want an error", ready, err, p)
		}
	}
}

func TestAQuorumQueueIsCountedOnlyWithALeader(t *testing.T) {
	leaderless := raftState("pre_vote", 7, 7)
	v := &mover{Migration: &Migration{source: scriptedSource(t, leaderless, raftState("leader", 8, 8), leaderless)}}
	j := &job{queueName: queueName{"/", "q"}, listed: listedQueue{Type: "quorum"}, counted: true}
	check(t, v.awaitLeader(t.Context(), j))

	v.leaderTimedOut = true
	if err := v.count(t.Context(), j); !errors.Is(err, errNoLeader) {
		t.Fatalf("got %v, want %v", err, errNoLeader)
	}
	if q, _ := j.compare(); q.Status != Incomplete {
		t.Errorf("got %+v, want an incomplete queue", q)
	}
}
