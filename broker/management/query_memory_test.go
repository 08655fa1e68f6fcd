package management

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/internal/budget"
)

// withoutQueryMemory returns a world whose budget is used up, and the account that has overdrawn it.
func withoutQueryMemory(t *testing.T) (*world, *budget.Budget, *budget.Account) {
	w, memory := newWorld(t), budget.New(64<<20)
	w.server.cfg.Core.Memory = memory
	w.rewire()
	declare(t, w, "small", "popular")
	for i := range 100 {
		w.consumers = append(w.consumers, Consumer{Queue: QueueName{"popular", "/"}, Tag: fmt.Sprint(i)})
	}
	other := memory.Account(budget.Queries, "")
	if !other.TryAcquire(128 << 20) {
		t.Fatal("the first query must be able to overdraw the budget")
	}
	return w, memory, other
}

func TestLargeReadsWaitForMemoryOrGet503(t *testing.T) {
	for _, request := range []string{
		"GET /api/queues", "GET /api/channels?page=1", "GET /api/warren/stuck", "GET /api/definitions", "GET /api/queues/%2F/popular",
		"GET /api/warren/queues/%2F/popular/consumers", `POST /api/definitions {"queues":[]}` + strings.Repeat(" ", 100<<10),
		"PUT /api/warren/dry-run/vhosts/v {}", `POST /api/warren/dry-run/definitions {"vhosts":[{"name":"v"}]}`,
	} {
		synctest.Test(t, func(t *testing.T) {
			w, memory, other := withoutQueryMemory(t)
			if got := w.record(request); got.Code != http.StatusServiceUnavailable || got.Header().Get("Retry-After") == "" {
				t.Errorf("%.50s without memory: %d %v", request, got.Code, got.Header())
			}
			time.AfterFunc(time.Second, other.Close)
			if got := w.record(request); got.Code >= 300 {
				t.Errorf("%.50s after a wait: %d %s", request, got.Code, got.Body)
			}
			if use := memory.Status().Uses[budget.Queries]; use.Bytes != 0 || use.Waits != 2 {
				t.Errorf("%.50s left the budget at %+v", request, use)
			}
		})
	}
}

func TestSmallReadsNeedNoMemory(t *testing.T) {
	w, _, _ := withoutQueryMemory(t)
	for _, request := range []string{"GET /api/queues/%2F/small", "GET /api/health/checks/alarms", "GET /api/nodes", "GET /api/vhosts/%2F"} {
		if code, body := w.do(request); code != http.StatusOK {
			t.Errorf("%s: %d %s", request, code, body)
		}
	}
}
