package httpserver

import (
	"net/http"
	"time"

	"github.com/warrenmq/warren/broker/auth"
)

// maxPenalties is the maximum number of clients exempted from the connection limit during a failed-login penalty.
const maxPenalties = 250

// Penalize slows down password guessing by delaying the response to a failed login. The delay lasts for auth.LoginPenalty even if the
// client disconnects, but a server shutdown ends it. The connection gives up its slot for the delay. Without a slot it cannot be reused, so
// it is closed after the response.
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
