package docs

import (
	"fmt"
	"os"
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
)

func TestLinksAndAnchorsResolve(t *testing.T) {
	known := map[string]map[string]bool{} // anchors by file
	anchorsOf := func(file string) map[string]bool {
		if known[file] == nil {
			known[file] = anchors(read(t, file))
		}
		return known[file]
	}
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
			} else if anchor != "" && !anchorsOf(target)[anchor] {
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
