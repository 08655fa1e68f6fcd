package buildinfo

import (
	"runtime/debug"
	"testing"
)

func TestVersion(t *testing.T) {
	const pseudo = "v0.1.1-0.20260101120000-0123456789ab+dirty"
	for _, c := range []struct{ linked, module, want string }{
		{"v1.0.0", "v0.9.0", "v1.0.0"},
		{"", "v0.9.0", "v0.9.0"},
		{"dev", pseudo, pseudo},
		{"", "(devel)", "dev"},
		{"", "", "dev"},
	} {
		if got := version(c.linked, &debug.BuildInfo{Main: debug.Module{Version: c.module}}); got != c.want {
			t.Errorf("linked %q, module %q: got %q, want %q", c.linked, c.module, got, c.want)
		}
	}
	if got := version("", nil); got != "dev" {
		t.Errorf("without build info: got %q, want dev", got)
	}
}
