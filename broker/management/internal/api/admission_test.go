package api

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/admission"
	"github.com/warrenmq/warren/broker/stats"
)

func TestTheTimeLimitOfAChangeStartsAtItsAdmission(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gate := &Gate{Admission: admission.NewWindow(func(context.Context) error { return nil }, new(stats.Admission))}
		busy, _ := gate.Admission.Enter(t.Context(), "/", admission.MaxSlots)
		time.AfterFunc(20*time.Second, busy.Leave)
		began := time.Now()
		for _, c := range []struct {
			method   string
			deadline time.Duration
		}{{http.MethodGet, time.Second}, {http.MethodPut, 21 * time.Second}} {
			ctx, cancel := WithTimeLimit(t.Context(), time.Second)
			defer cancel()
			r := httptest.NewRequestWithContext(ctx, c.method, "/", strings.NewReader("{}"))
			err := gate.pace(&Endpoint{Method: c.method, Pattern: "/api/queues/{vhost}/{name}"}, r, "/", func(r *http.Request) error {
				deadline, _ := r.Context().Deadline()
				body, err := io.ReadAll(r.Body)
				if deadline.Sub(began) != c.deadline || string(body) != "{}" {
					t.Errorf("%s has the body %q and ends after %v, want %v", c.method, body, deadline.Sub(began), c.deadline)
				}
				return err
			})
			if err != nil {
				t.Error(err)
			}
		}
	})
}
