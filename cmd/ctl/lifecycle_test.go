package ctl

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"testing"
)

// The tool can find a node's data directory only after the node listens on its socket.
func TestWaitCommandFindsANodeThatStartsLater(t *testing.T) {
	t.Setenv("WARREN_DATA", "")
	t.Chdir(t.TempDir())
	said, out := io.Pipe()
	code := make(chan int)
	go func() {
		tool := Tool{Program: "warrenctl", Version: "test", Out: out, Err: out}
		ended := tool.Run(t.Context(), []string{"wait", "pid", "--timeout", "180"})
		out.Close()
		code <- ended
	}()
	lines := bufio.NewReader(said)
	if _, err := lines.ReadString('\n'); err != nil { // the command is now waiting for the file
		t.Fatal(err)
	}
	must(t, os.Mkdir("data", 0o755))
	must(t, os.Symlink((&fake{}).serve(t), "data/node1"))
	must(t, os.WriteFile("pid", fmt.Append(nil, os.Getpid()), 0o644))
	rest, err := io.ReadAll(lines)
	if got := <-code; got != 0 || err != nil {
		t.Errorf("exit code %d, %v: %s", got, err, rest)
	}
}
