package cluster

import (
	"context"
	"fmt"
	"net/http"
	"testing"
)

// RunStandbyForTest starts a cluster of one node, and makes it the standby of primary. It does not wait for the first copy.
func RunStandbyForTest(ctx context.Context, t testing.TB, primary *Warren) *Warren {
	t.Helper()
	standby := RunForTest(ctx, t, Options{Size: 1})
	if err := primary.Nodes[0].call(ctx, http.MethodPut, "/api/users/link", `{"password":"link","tags":"standby"}`, nil); err != nil {
		t.Fatal(err)
	}
	request := fmt.Sprintf(`{"urls":["http://%s"],"own_urls":["http://%s"],"user":"link","password":"link"}`,
		primary.Nodes[0].HTTP, standby.Nodes[0].HTTP)
	if err := standby.Nodes[0].call(ctx, http.MethodPut, "/api/standby", request, nil); err != nil {
		t.Fatal(err)
	}
	return standby
}
