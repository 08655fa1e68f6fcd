package ctl

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"
)

// terminal opens a pseudo-terminal. The returned function reads everything written to the terminal.
func terminal(t *testing.T) (side *os.File, written func() string) {
	t.Helper()
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	must(t, err)
	t.Cleanup(func() { master.Close() })
	must(t, unix.IoctlSetPointerInt(int(master.Fd()), unix.TIOCSPTLCK, 0))
	n, err := unix.IoctlGetInt(int(master.Fd()), unix.TIOCGPTN)
	must(t, err)
	side, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", n), os.O_RDWR|unix.O_NOCTTY, 0)
	must(t, err)
	read := make(chan string, 1)
	go func() {
		b, _ := io.ReadAll(master) // ignore the error, which is expected when the other side closes
		read <- string(b)
	}()
	return side, func() string {
		side.Close()
		return <-read
	}
}

// moving is a fake node in the middle of a rebalance. It completes one move per poll.
type moving struct {
	mu   sync.Mutex
	home int
}

func (m *moving) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch r.URL.EscapedPath() {
	case "/self":
		fmt.Fprint(w, `{"name":"n1","ready":true}`)
	case "/api/nodes":
		fmt.Fprint(w, `[{"name":"n1","running":true},{"name":"n2","running":true},{"name":"n3","running":true,"being_drained":true}]`)
	case "/api/warren/cluster":
		fmt.Fprint(w, `{"nodes":[{"name":"n1","leads":4}]}`)
	case "/api/warren/groups":
		leader := func(n int) string { return map[bool]string{true: "n1", false: "n2"}[m.home > n] }
		fmt.Fprintf(w, `[{"leader":%q,"preferred":"n1"},{"leader":%q,"preferred":"n1"},{"leader":"n1","preferred":"n3"}]`, leader(0), leader(1))
	case "/api/warren/rebalance":
		if m.home++; m.home < 3 {
			fmt.Fprint(w, `{"pending":[{"group":1,"target":"n1"}]}`)
		} else {
			fmt.Fprint(w, `{"complete":true}`)
		}
	case "/status":
		replicas := func(n int) string { return map[bool]string{true: `["a","b"]`, false: `["a"]`}[m.home > n] }
		fmt.Fprintf(w, `{"groups":[{"replicas":%s,"target":["b","a"]},{"replicas":%s,"target":["b","a"]}]}`, replicas(0), replicas(1))
		m.home++
	case "/api/overview":
		fmt.Fprint(w, `{"object_totals":{"queues":3}}`)
	case "/api/queues/%2F/q":
		fmt.Fprint(w, `{"messages":5}`)
	case "/api/warren/queues/%2F/q/messages/move":
		fmt.Fprint(w, `{"done":5}`)
	case "/api/queues/detailed":
		fmt.Fprint(w, `[]`)
	}
}

func TestProgressIsShownOnATerminal(t *testing.T) {
	for args, want := range map[string]string{
		"rebalance all": "moving leaders [", "drain": "transferring leadership [", "grow n2 all": "moving replicas [", "shrink n2": "moving replicas [",
		"import_definitions": "importing [", "move_messages q r": "move [",
	} {
		m := &moving{}
		dir := serve(t, m)
		screen, written := terminal(t)
		tool := Tool{Program: "warrenctl", Out: io.Discard, Err: screen, In: strings.NewReader(`{"queues":[{"name":"q"}]}`)}
		code := tool.Run(t.Context(), append([]string{"--data", dir}, strings.Fields(args)...))
		if got := written(); code != 0 || !strings.Contains(got, want) || !strings.HasSuffix(got, "\r\x1b[K") {
			t.Errorf("%s: %d %q, want %s", args, code, got, want)
		}
		if args == "rebalance all" && m.home < 3 {
			t.Errorf("it did not wait for all groups")
		}
	}
}

// A view that is redrawn in place must fit the terminal. If it wrapped or scrolled, the next redraw would appear below the old view.
func TestRedrawnViewIsClippedToTerminalSize(t *testing.T) {
	side, written := terminal(t)
	must(t, unix.IoctlSetWinsize(int(side.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 30, Col: 60}))
	columns, lines := screen(side)
	if columns != 60 || lines != 30 {
		t.Errorf("%d columns and %d lines", columns, lines)
	}
	fmt.Fprint(side, redraw(strings.Repeat(strings.Repeat("ä", 70)+"\n", 40), columns, lines))
	got := written()
	if n := strings.Count(got, "\n"); n != 29 || strings.Count(got, "ä") != 30*60 || !strings.HasPrefix(got, "\x1b[H") {
		t.Errorf("%d line ends in %q", n, got)
	}
}
