package ctl

import (
	"bytes"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/warrenmq/warren/internal/remedy"
)

// advisedLines returns the line of each call of remedy.Run, or of its alias run, in the product.
func advisedLines(t *testing.T) (lines []string) {
	for _, top := range []string{"broker", "cluster", "cmd", "internal"} {
		must(t, filepath.WalkDir(filepath.Join("../..", top), func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			source, err := os.ReadFile(path)
			if err != nil || !bytes.Contains(source, []byte("remedy.Run")) {
				return err
			}
			file, err := parser.ParseFile(token.NewFileSet(), path, source, 0)
			must(t, err)
			for n := range ast.Preorder(file) {
				if c, ok := n.(*ast.CallExpr); ok && slices.Contains([]string{"remedy.Run", "run"}, types.ExprString(c.Fun)) {
					literal, ok := c.Args[1].(*ast.BasicLit)
					if !ok || strings.Count(literal.Value, "%s") != len(c.Args)-2 {
						t.Fatalf("%s: %s needs a literal line with a %%s for each value", path, types.ExprString(c))
					}
					line, _ := strconv.Unquote(literal.Value)
					lines = append(lines, line)
				}
			}
			return nil
		}))
	}
	return lines
}

func TestEveryAdvisedCommandIsValid(t *testing.T) {
	lines := advisedLines(t)
	if len(lines) < 40 {
		t.Fatalf("found only %q", lines)
	}
	for _, line := range lines {
		tool := &Tool{Program: "warrenctl"}
		root := tool.root()
		args := remedy.Run("", line, slices.Repeat([]string{"1"}, 9)...).Args
		cmd, rest, err := root.Find(tool.ordered(root.PersistentFlags(), args))
		if err == nil {
			err = cmd.ParseFlags(rest)
		}
		if err != nil || cmd == root || cmd.FParseErrWhitelist.UnknownFlags || cmd.ValidateArgs(cmd.Flags().Args()) != nil {
			t.Errorf("warrenctl does not accept %q: %v", args, err)
		}
	}
}

func TestAnAdvisedNameIsNeverAFlag(t *testing.T) {
	var paths []string
	dir := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		paths = append(paths, r.URL.Path)
		fmt.Fprint(w, "{}")
	}))
	r := run(t, dir, remedy.Run("", "resume_queue --vhost %s -- %s", "-v", "--dry-run").Args...)
	if !strings.Contains(fmt.Sprint(paths), "/-v/--dry-run") {
		t.Errorf("requested %q: %+v", paths, r)
	}
}

func TestJSONOutputHasTheAdvisedCommands(t *testing.T) {
	const commands = `"commands":[{"args":["revive"],"node":"a"}]`
	dir := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/api/warren/stuck":
			fmt.Fprint(w, `{"verdict":"findings","findings":[{`+commands+`}]}`)
		case r.Method == http.MethodGet:
			fmt.Fprint(w, fencedJSON)
		default:
			http.Error(w, `{"reason":"no",`+commands+`}`, http.StatusConflict)
		}
	}))
	if r := run(t, dir, "doctor", "--formatter", "json"); !strings.Contains(r.out, commands) {
		t.Errorf("doctor: %+v", r)
	}
	if r := run(t, dir, "suspend_max_lag", "--formatter", "json"); r.code != exitUnavailable || r.err != "Error:\nno\n{"+commands+"}\n" {
		t.Errorf("an error in text form: %+v", r)
	}
	if r := run(t, dir, "suspend_max_lag"); r.err != "Error:\nno\n" {
		t.Errorf("without --formatter json: %+v", r)
	}
	var got struct {
		Message  string
		Commands []remedy.Command
	}
	r := run(t, dir, "promote", "--formatter", "json")
	lines := strings.Split(strings.TrimSpace(r.err), "\n")
	if err := json.Unmarshal([]byte(lines[len(lines)-1]), &got); err != nil || got.Message == "" || len(got.Commands) != 1 {
		t.Errorf("an error in JSON form: %+v (%v)", r, err)
	}
}
