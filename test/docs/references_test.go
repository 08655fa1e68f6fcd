package docs

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	link        = regexp.MustCompile(`\]\(([^\s():]+)\)`) // excludes targets with a colon, which are external URLs
	codeSpan    = regexp.MustCompile("`[^`\n]*`")
	heading     = regexp.MustCompile(`(?m)^#+ (.*)`)
	punctuation = regexp.MustCompile(`[^\pL\pN_ -]`)
	invocation  = regexp.MustCompile("(?m)(?:`|^ {4})(warren|warrenctl|rabbitmqctl|rabbitmq-[a-z]+) ([a-z][a-z0-9_]+)[ `\n]")
)

func TestLinksAndAnchorsResolve(t *testing.T) {
	for _, file := range documents(t) {
		prose := codeSpan.ReplaceAllString(fenced.ReplaceAllString(read(t, file), ""), "")
		for _, m := range link.FindAllStringSubmatch(prose, -1) {
			path, anchor, _ := strings.Cut(m[1], "#")
			target := file
			if path != "" {
				target = filepath.Join(filepath.Dir(file), path)
			}
			if _, err := os.Stat(target); err != nil {
				t.Errorf("%s: link to %s: no such file", file, m[1])
			} else if anchor != "" && !anchors(read(t, target))[anchor] {
				t.Errorf("%s: link to %s: no such heading", file, m[1])
			}
		}
	}
}

// anchors returns the anchors that GitHub gives to a document's headings.
func anchors(document string) map[string]bool {
	found := map[string]bool{}
	for _, m := range heading.FindAllStringSubmatch(fenced.ReplaceAllString(document, ""), -1) {
		base := strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-")
		anchor := base
		for n := 1; found[anchor]; n++ {
			anchor = fmt.Sprintf("%s-%d", base, n)
		}
		found[anchor] = true
	}
	return found
}

func TestIndexListsEveryPage(t *testing.T) {
	text := read(t, index)
	for _, page := range pages(t) {
		if !strings.Contains(text, "]("+strings.TrimPrefix(page, root+"/docs/")+")") {
			t.Errorf("%s has no link to %s", index, page)
		}
	}
}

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
