package node_test

import (
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/live"
	"github.com/warrenmq/warren/test/ports"
)

func TestDoctorReportsAFullHTTPPort(t *testing.T) {
	t.Parallel()
	free, err := ports.Addresses(1)
	if err != nil {
		t.Fatal(err)
	}
	n := live.Start(t, node.Config{Metrics: free[0]}, "n")[0]
	reported := func() bool {
		response, err := http.Get("http://guest:guest@" + n.HTTP + "/api/warren/stuck")
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		if err != nil || response.StatusCode != http.StatusOK {
			t.Fatalf("%s %s: %v", response.Status, body, err)
		}
		return strings.Contains(string(body), "The prometheus port of node n has reached its limit")
	}
	if reported() {
		t.Fatal("an unused port is reported as full")
	}
	for deadline := time.Now().Add(live.Patience); !reported(); {
		if time.Now().After(deadline) {
			t.Fatal("the full port is not reported")
		}
		for range 25 { // keep connecting, because the node closes a silent connection after a while
			c, err := net.Dial("tcp", free[0])
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { c.Close() })
		}
	}
}
