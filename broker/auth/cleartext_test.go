package auth

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// redirector is an in-memory transport. If a request has a "to" parameter, redirector redirects it to that URL.
type redirector struct{}

func (redirector) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	if to := r.URL.Query().Get("to"); to != "" {
		http.Redirect(w, r, to, http.StatusFound)
	}
	return w.Result(), nil
}

func TestPlainHTTPToNonLoopbackHostIsLoggedOnce(t *testing.T) {
	for address, want := range map[string]int{
		"https://idp.test/keys": 0, "http://localhost:8080/": 0, "http://127.0.0.2/": 0, "http://[::1]:80/": 0,
		"HTTP://idp.test/keys": 1, "http://localhost.test/": 1, "http://u:hunter2@idp.test/?password=hunter2": 1,
		"https://idp.test/?to=http://keys.test/": 1,
	} {
		var log strings.Builder
		client := http.Client{Transport: WarnOfCleartext(redirector{}, slog.New(slog.NewTextHandler(&log, nil)))}
		for range 2 {
			resp, err := client.Get(address)
			if err != nil {
				t.Fatal(err)
			}
			resp.Body.Close()
		}
		if got := log.String(); strings.Count(got, "plain HTTP") != want || strings.Contains(got, "hunter2") {
			t.Errorf("%s: want %d warnings, got %q", address, want, got)
		}
	}
}
