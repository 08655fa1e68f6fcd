package ui

import (
	"bytes"
	"path"
	"testing"

	"github.com/tdewolff/parse/v2"
	"github.com/tdewolff/parse/v2/js"
)

func TestMinifiedScriptsHaveTheSameSyntaxTree(t *testing.T) {
	tree := func(name string, script []byte) string {
		parsed, err := js.Parse(parse.NewInputBytes(bytes.Clone(script)), js.Options{})
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		return parsed.String()
	}
	scripts := 0
	for name, served := range newHandler(t).files {
		if path.Ext(name) != ".js" {
			continue
		}
		scripts++
		source, err := static.ReadFile("static/" + name)
		if err != nil {
			t.Fatal(err)
		}
		if tree(name, served.plain) != tree(name, source) {
			t.Errorf("%s has changed its meaning:\n%s", name, served.plain)
		}
	}
	if scripts == 0 {
		t.Error("no script is served")
	}
}
