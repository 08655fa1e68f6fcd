package ctl

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
)

// slowTransfer is a node that accepts every change. It reports n2 as the leader from the given poll on, or never if that is 0.
func slowTransfer(polls *atomic.Int64, from int64) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet || r.URL.Path == "/self" {
			fmt.Fprint(w, `{"name":"n1"}`)
			return
		}
		leader := "n1"
		if n := polls.Add(1); from > 0 && n >= from {
			leader = "n2"
		}
		if r.URL.Path == "/api/warren/groups" {
			fmt.Fprintf(w, `[{"id":2,"leader":"n2"},{"id":3,"leader":%q}]`, leader)
		} else {
			fmt.Fprintf(w, `{"leader":%q}`, leader)
		}
	}
}

func TestTransferLeadershipSucceedsOnlyOnceTheLeaderHasMoved(t *testing.T) {
	for _, line := range []string{"transfer_leadership q n2", "transfer_leadership --group 3 n2"} {
		var polls atomic.Int64
		r := run(t, serve(t, slowTransfer(&polls, 2)), strings.Fields(line+" --formatter json")...)
		if r.code != 0 || polls.Load() != 2 || r.out != `{"node":"n1","result":"ok"}`+"\n" {
			t.Errorf("%s: %+v after %d polls", line, r, polls.Load())
		}
		if r := run(t, serve(t, slowTransfer(&polls, 0)), strings.Fields(line+" --timeout 0.3")...); r.code != exitTempFail {
			t.Errorf("%s, which never completes: %+v", line, r)
		}
	}
}
