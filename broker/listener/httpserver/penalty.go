package httpserver

import (
	"net/http"
	"time"

	"github.com/warrenmq/warren/broker/auth"
)

// maxPenalties is how many clients may wait out a failed-login penalty without counting against the connection limit.
const maxPenalties = 250

// Penalize delays the response to a failed login by auth.LoginPenalty, even if the client hangs up, to slow down password
// guessing. The connection releases its slot during the delay and is therefore closed after the response. A server shutdown
// ends the delay.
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
