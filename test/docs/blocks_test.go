package docs

import (
	"strings"
	"testing"
)

// blocks concatenates a document's code blocks in the given language. It skips blocks covered by another test.
func blocks(document, language string) string {
	var text strings.Builder
	for _, b := range Blocks(document) {
		if b.Language == language && b.ShownBy == "" {
			text.WriteString(b.Text)
		}
	}
	return text.String()
}

func TestBlocksAreSelectedByLanguage(t *testing.T) {
	const document = "text\n```sh\none\ntwo\n```\n<!-- shown by: x -->\n```sh\nthree\n```\n```json\n{}\n```\n```sh\nfour\n```\n"
	for language, want := range map[string]string{"sh": "one\ntwo\nfour\n", "json": "{}\n", "python": ""} {
		if got := blocks(document, language); got != want {
			t.Errorf("blocks(%q, %q) = %q, want %q", document, language, got, want)
		}
	}
}
