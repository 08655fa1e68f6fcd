package httpserver

import (
	"context"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/cluster/peer/memconn"
)

func TestPenalizedConnectionDoesNotCountAgainstLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := memconn.New()
		ln, err := network.Listen("n:80")
		if err != nil {
			t.Fatal(err)
		}
		limiter := newLimiter(1)
		server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/wrong" {
				Penalize(w, r)
				w.WriteHeader(http.StatusUnauthorized)
			}
		})}
		limiter.install(server)
		ended := make(chan error, 1)
		go func() { ended <- server.Serve(limiter.wrap(ln)) }()
		dial := network.Dialer("client")
		client := http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
			return dial(ctx, addr)
		}}}
		took := make(chan time.Duration, 2)
		get := func(path string, want int) {
			begin := time.Now()
			r, err := client.Get("http://n:80" + path)
			if err != nil {
				t.Error(err)
			} else {
				r.Body.Close()
				if r.StatusCode != want {
					t.Errorf("%s: %s", path, r.Status)
				}
			}
			took <- time.Since(begin)
		}
		go get("/wrong", http.StatusUnauthorized)
		synctest.Wait()
		get("/right", http.StatusOK)
		if right := <-took; right >= auth.LoginPenalty {
			t.Errorf("a correct login took %v", right)
		}
		if wrong := <-took; wrong < auth.LoginPenalty {
			t.Errorf("a failed login took only %v", wrong)
		}

		go get("/wrong", http.StatusUnauthorized)
		synctest.Wait()
		if err := server.Shutdown(t.Context()); err != nil {
			t.Error(err)
		}
		if wrong := <-took; wrong >= auth.LoginPenalty {
			t.Errorf("the server waited for the end of a penalty, %v", wrong)
		}
		if err := <-ended; err != http.ErrServerClosed {
			t.Error(err)
		}
	})
}
