package docs

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const (
	root     = "../.."
	commands = `(warren|warrenctl|rabbitmq\S*|make|docker|kubectl|helm|curl|apt) `
)

var (
	fenced = regexp.MustCompile("(?ms)^```.*?^```$")
	// hidden is what Blocks does not see: an indented fence, or an indented line that looks like a command.
	hidden  = regexp.MustCompile("(?m)^[ \t]+(```|" + commands + ").*")
	command = regexp.MustCompile("(?m)^(\\$ )?" + commands)

	test   = regexp.MustCompile(`\bTest\w+`)
	demo   = regexp.MustCompile(`^proof (\w+)`)
	folder = regexp.MustCompile(`^(test|cmd|\.ci)/[\w/]+`)

	// made is what a sentence gives to make, as `make proof P=failover`, after which `P=restart` will do.
	made = regexp.MustCompile("`(?:make ([^`]+)|(P=\\w+))`")
)

// What a document shows is run here, or by what it names.
func TestNothingThatIsShownIsLeftOut(t *testing.T) {
	files, err := filepath.Glob(root + "/docs/*/*.md")
	if err != nil {
		t.Fatal(err)
	}
	tests := testsOf(t)
	for _, file := range append(files, root+"/README.md") {
		text, name := read(t, file), filepath.Base(file)
		if name != "cli.md" { // whose lines say how each command is called; the tests of cmd/ctl call them
			for _, line := range hidden.FindAllString(fenced.ReplaceAllString(text, ""), -1) {
				t.Errorf("%s: nobody runs %q", name, line)
			}
		}
		for _, b := range Blocks(text) {
			switch {
			case b.ShownBy != "":
				if !isThere(b.ShownBy, tests) {
					t.Errorf("%s: there is no %q that shows\n%s", name, b.ShownBy, b.Text)
				}
			case b.Language == "sh", b.Language == "python" && name == "README.md":
			case b.Language != "" || command.MatchString(b.Text): // without a language it is what a program says
				t.Errorf("%s: nobody runs this, in %q:\n%s", name, b.Language, b.Text)
			}
		}
	}
}

// What sentences say of make is in the Makefile: the targets, and the variables that are set.
func TestSentencesNameWhatCanBeMade(t *testing.T) {
	var files []string
	for _, pattern := range []string{"/*.md", "/docs/*/*.md"} {
		found, err := filepath.Glob(root + pattern)
		if err != nil || len(found) == 0 {
			t.Fatalf("%s: %d documents, %v", pattern, len(found), err)
		}
		files = append(files, found...)
	}
	makefile := read(t, root+"/Makefile")
	for _, file := range files {
		for _, m := range made.FindAllStringSubmatch(read(t, file), -1) {
			for _, word := range strings.Fields(m[1] + m[2]) {
				variable, value, set := strings.Cut(word, "=")
				switch {
				case !set && !strings.Contains(makefile, "\n"+word+":"),
					set && !strings.Contains(makefile, "$("+variable+")"),
					variable == "P" && !isThere("proof "+value, ""):
					t.Errorf("%s: %s, and there is no %s", filepath.Base(file), m[0], word)
				}
			}
		}
	}
}

// isThere tells whether all that a comment names exists: a test, a proof, or a folder.
func isThere(shownBy, tests string) bool {
	named := test.FindAllString(shownBy, -1)
	for _, name := range named {
		if !strings.Contains(tests, "\nfunc "+name+"(") {
			return false
		}
	}
	if proof := demo.FindStringSubmatch(shownBy); proof != nil {
		_, err := os.Stat(filepath.Join(root, "test/proof", proof[1]+".go"))
		return err == nil
	}
	if path := folder.FindString(shownBy); path != "" {
		_, err := os.Stat(filepath.Join(root, path))
		return err == nil
	}
	return len(named) > 0 || shownBy == "no test" // the page must then say that the example is untested
}

// testsOf is the text of all files with tests.
func testsOf(t *testing.T) string {
	t.Helper()
	var text strings.Builder
	err := filepath.WalkDir(filepath.Join(root, "test"), func(path string, _ fs.DirEntry, err error) error {
		if err == nil && strings.HasSuffix(path, "_test.go") {
			text.WriteString(read(t, path))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return text.String()
}
