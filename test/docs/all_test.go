package docs

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const commands = `(warren|warrenctl|rabbitmq\S*|make|docker|kubectl|helm|curl|apt) `

var (
	fenced = regexp.MustCompile("(?ms)^```.*?^```$")
	// hidden matches code that the Blocks function would miss: an indented fence or an indented command.
	hidden  = regexp.MustCompile("(?m)^[ \t]+(```|" + commands + ").*")
	command = regexp.MustCompile("(?m)^(\\$ )?" + commands)

	test   = regexp.MustCompile(`\bTest\w+`)
	demo   = regexp.MustCompile(`^proof (\w+)`)
	folder = regexp.MustCompile(`^(test|cmd|\.ci)/[\w/]+`)

	// made matches arguments to `make` in running text, such as `make proof P=failover` or just `P=restart`.
	made = regexp.MustCompile("`(?:make ([^`]+)|(P=\\w+))`")
	// shellWord matches one argument, which may have spaces inside double quotes.
	shellWord = regexp.MustCompile(`(?:"[^"]*"|\S)+`)
)

// Every code block in the docs must be tested, either by this package or by the test named in a <!-- shown by: ... --> comment above it.
func TestEveryCodeBlockIsTested(t *testing.T) {
	tests := testsOf(t)
	for _, file := range append(pages(t), root+"/README.md") {
		text, name := read(t, file), filepath.Base(file)
		if name != "cli.md" { // cli.md has indented usage lines, which are tested in cmd/ctl
			for _, line := range hidden.FindAllString(fenced.ReplaceAllString(text, ""), -1) {
				t.Errorf("%s: no test runs %q", name, line)
			}
		}
		for _, b := range Blocks(text) {
			switch {
			case b.ShownBy != "":
				if !exists(b.ShownBy, tests) {
					t.Errorf("%s: there is no %q that shows\n%s", name, b.ShownBy, b.Text)
				}
			case b.Language == "sh":
			case b.Language != "" || command.MatchString(b.Text): // only program output needs no test: a block with no language and no command
				t.Errorf("%s: no test runs this, in %q:\n%s", name, b.Language, b.Text)
			}
		}
	}
}

func TestDocumentedMakeTargetsAndVariablesExist(t *testing.T) {
	makefile := read(t, root+"/Makefile")
	for _, file := range documents(t) {
		for _, m := range made.FindAllStringSubmatch(read(t, file), -1) {
			for _, word := range shellWord.FindAllString(m[1]+m[2], -1) {
				variable, value, set := strings.Cut(word, "=")
				switch {
				case !set && !strings.Contains(makefile, "\n"+word+":"),
					set && !strings.Contains(makefile, "$("+variable+")"),
					variable == "P" && !exists("proof "+value, ""):
					t.Errorf("%s: %s, and there is no %s", filepath.Base(file), m[0], word)
				}
			}
		}
	}
}

// exists reports whether the tests, proof or directory named in a page's <!-- shown by: ... --> comment exist.
func exists(shownBy, tests string) bool {
	named := test.FindAllString(shownBy, -1)
	for _, name := range named {
		if !strings.Contains(tests, "\nfunc "+name+"(") {
			return false
		}
	}
	if proof := demo.FindStringSubmatch(shownBy); proof != nil {
		list, err := os.ReadFile(filepath.Join(root, "test/proof/main.go"))
		return err == nil && strings.Contains(string(list), `{"`+proof[1]+`", `)
	}
	if path := folder.FindString(shownBy); path != "" {
		_, err := os.Stat(filepath.Join(root, path))
		return err == nil
	}
	return len(named) > 0 || shownBy == "no test" // with "no test", the page must say that the example is untested
}

// testsOf concatenates all Go test files under test/.
func testsOf(t *testing.T) string {
	t.Helper()
	var text strings.Builder
	err := filepath.WalkDir(filepath.Join(root, "test"), func(path string, _ fs.DirEntry, err error) error {
		if err == nil && strings.HasSuffix(path, "_test.go") {
			text.WriteString(read(t, path))
		}
		return err
	})
	check(t, err)
	return text.String()
}
