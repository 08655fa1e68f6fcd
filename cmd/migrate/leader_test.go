package migrate

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/cmd/control"
)

const allOnline = `{"state":"running","members":["a","b"],"online":["a","b"]}`

// poll holds RabbitMQ's responses to one check. A number is an HTTP error status. An empty string means that no request is expected.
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
		} else if body != "" {
			fmt.Fprint(w, body)
		} else {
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

func TestSourceQuorumQueueIsReadyOnceItsLeaderHasAppliedTheLog(t *testing.T) {
	for name, polls := range map[string][]poll{ // in each case, only the last poll finds the queue ready
		"idle":          {raftState("leader", 7, 7)},
		"election":      {raftState("follower", 7, 7), raftState("pre_vote", 7, 7), raftState("leader", 8, 7), raftState("leader", 8, 8)},
		"busy":          {raftState("leader", 100, 40), raftState("leader", 200, 99), raftState("leader", 300, 250)},
		"older version": {{`{"state":"down"}`, ""}, {`{"state":"minority"}`, ""}, {allOnline, "404"}},
		"3.10":          {{`{"members":["a"],"online":[]}`, ""}, {`{"state":"running","members":["a","b"],"online":["a"]}`, ""}, {allOnline, "400"}},
		"replica down":  {{`{"state":"running","members":["a","b","c"],"online":["a","b"]}`, ""}},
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

func TestMessagesAreCountedOnlyWhileTheQueueHasALeader(t *testing.T) {
	down, leaderless, idle := poll{`{"state":"down"}`, ""}, raftState("pre_vote", 7, 7), raftState("leader", 8, 8)
	for name, c := range map[string]struct {
		kind     string
		timedOut bool  // whether the wait for another queue's leader has already timed out
		problem  error // the problem already recorded for this queue
		polls    []poll
		want     string // expected text in the error; "" means no error
	}{
		"classic queue":        {kind: "classic"},
		"stream":               {kind: "stream", polls: []poll{down, {allOnline, ""}}},
		"election":             {kind: "quorum", polls: []poll{leaderless, idle}},
		"replica stops":        {kind: "quorum", polls: []poll{{allOnline, "500"}, idle}},
		"other problem":        {kind: "quorum", problem: errFull, polls: []poll{leaderless, idle}},
		"busy after a timeout": {kind: "quorum", timedOut: true, polls: []poll{raftState("leader", 8, 7), idle}},
		"leader returns":       {kind: "quorum", problem: errNoLeader, polls: []poll{idle}},
		"still no leader":      {kind: "quorum", problem: errNoLeader, polls: []poll{leaderless}, want: "no leader"},
		"stream stays down":    {kind: "stream", timedOut: true, polls: []poll{down}, want: "no leader"},
		"lasting server error": {kind: "quorum", timedOut: true, polls: []poll{{allOnline, "500"}}, want: "Internal Server Error"},
	} {
		v := &mover{Migration: &Migration{source: scriptedSource(t, c.polls...)}, leaderTimedOut: c.timedOut}
		j := &job{queueName: queueName{"/", "q"}, listed: listedQueue{Type: c.kind}, cause: c.problem, counted: true}
		if c.problem != nil {
			j.problem = c.problem.Error()
		}
		if c.want == "" {
			if err := v.awaitLeader(t.Context(), j); err != nil || j.problem == errNoLeader.Error() {
				t.Errorf("%s: got %v and the problem %q", name, err, j.problem)
			}
			continue
		}
		err := v.count(t.Context(), j)
		if q, _ := j.compare(); err == nil || !strings.Contains(err.Error(), c.want) || q.Status != Incomplete {
			t.Errorf("%s: got %v and %+v, want an incomplete queue and %q", name, err, q, c.want)
		}
	}
}

func TestMessageCountOfZeroIsRecheckedIfTheResponseWasSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			slow, wantReads        int
			messages, wantMessages int64
		}{{0, 1, 0, 0}, {2, 3, 9, 9}, {2, 3, 0, 0}, {99, countAttempts, 9, 0}} {
			reads := 0
			got, err := recountIfSlow(func() (count, error) {
				if reads++; reads <= c.slow {
					time.Sleep(countTimeout)
					return count{}, nil
				}
				return count{messages: c.messages}, nil
			})
			if err != nil || got.messages != c.wantMessages || reads != c.wantReads {
				t.Errorf("%+v: got %+v and %v after %d reads", c, got, err, reads)
			}
		}
	})
}
