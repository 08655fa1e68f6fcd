package httpserver

import (
	"net/http"
	"time"

	"github.com/warrenmq/warren/broker/auth"
)

// maxPenalties is how many clients may wait out a penalty outside of the connection limit.
const maxPenalties = 250

// Penalize delays the response to a failed login by auth.LoginPenalty, even if the client hangs up,
// so that guessing passwords is slow. The connection gives its slot to other clients in the
// meantime, so it is closed after the response. A server shutdown ends the delay.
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
