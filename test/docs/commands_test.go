//go:build system

package docs

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
)

var invocation = regexp.MustCompile("(?m)(?:`|^ {4})(warren|warrenctl|rabbitmqctl|rabbitmq-[a-z]+) ([a-z][a-z0-9_]+)[ `\n]")

func TestDocumentedCommandsExistAfterMakeBuild(t *testing.T) {
	bin := programs(t, t.TempDir())
	named := map[[2]string]string{} // maps each (program, command) pair to a page that mentions the command
	for _, file := range documents(t) {
		for _, m := range invocation.FindAllStringSubmatch(read(t, file), -1) {
			named[[2]string{m[1], m[2]}] = file
		}
	}
	for words, file := range named {
		args := []string{"help", words[1]}
		if words[0] == "warren" { // `warren help X` succeeds even if X is unknown, so use --help
			args = []string{words[1], "--help"}
		}
		out, err := exec.CommandContext(t.Context(), filepath.Join(bin, words[0]), args...).CombinedOutput()
		if err != nil {
			t.Errorf("%s names %s: %v\n%.200s", file, words, err, out)
		}
	}
}
