package httpserver

import (
	"net/http"
	"time"

	"github.com/warrenmq/warren/broker/auth"
)

// maxPenalties is the maximum number of clients exempted from the connection limit during a failed-login penalty.
const maxPenalties = 250

// Penalize slows down password guessing by delaying the response to a failed login for auth.LoginPenalty. Only a server shutdown ends the
// delay early, not a disconnect. Up to maxPenalties delayed connections stop counting toward the connection limit, so that they do not lock
// out other clients. Those connections are closed after the response.
func Penalize(w http.ResponseWriter, r *http.Request) {
	var stopping chan struct{}
	if c, ok := r.Context().Value(connKey{}).(*conn); ok {
		stopping = c.limiter.stopping
		select {
		case c.limiter.penalties <- struct{}{}:
			defer func() { <-c.limiter.penalties }()
			w.Header().Set("Connection", "close")
			c.release()
		default:
		}
	}
	select {
	case <-time.After(auth.LoginPenalty):
	case <-stopping:
	}
}
