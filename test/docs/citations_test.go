package docs

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	declaredTest = regexp.MustCompile(`\nfunc ((?:Test|Benchmark)\w+)\(`)
	citedTest    = regexp.MustCompile(`(-run '?)?\b((?:[a-z0-9]+\.)?(?:Test|Benchmark)[A-Z]\w+)`)
	citedPath    = regexp.MustCompile("`([\\w/]+\\.go|(?:broker|cluster|cmd|test)/[\\w/.-]+)`")
)

// repositoryPaths lists the files and directories of the repository, without build output and data.
func repositoryPaths(t *testing.T) []string {
	t.Helper()
	var paths []string
	err := fs.WalkDir(os.DirFS(root), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		ignored := slices.Contains([]string{".git", "bin", "data", "dist"}, name) || entry.Name() == "node_modules"
		if ignored && entry.IsDir() {
			return fs.SkipDir
		}
		paths = append(paths, name)
		return nil
	})
	check(t, err)
	return paths
}

// The documentation may abbreviate what it cites: a path may omit leading directories, and a test name after -run may be a prefix.
func TestCitedTestsAndPathsExist(t *testing.T) {
	paths := repositoryPaths(t)
	pages := []string{"README.md", "ARCHITECTURE.md", "CONTRIBUTING.md"}
	var tests []string
	for _, name := range paths {
		switch {
		case strings.HasPrefix(name, "docs/") && strings.HasSuffix(name, ".md"):
			pages = append(pages, name)
		case strings.HasSuffix(name, "_test.go"):
			for _, m := range declaredTest.FindAllStringSubmatch(read(t, root+"/"+name), -1) {
				tests = append(tests, m[1], path.Base(path.Dir(name))+"."+m[1])
			}
		}
	}
	for _, page := range pages {
		text := read(t, root+"/"+page)
		for _, m := range citedTest.FindAllStringSubmatch(text, -1) {
			isPrefix, cited := m[1] != "", m[2]
			matches := func(name string) bool { return name == cited || (isPrefix && strings.HasPrefix(name, cited)) }
			isExample := strings.Contains(text, "\nfunc "+cited+"(")
			if !isExample && !slices.ContainsFunc(tests, matches) {
				t.Errorf("%s cites the test %s, which does not exist", page, cited)
			}
		}
		for _, m := range citedPath.FindAllStringSubmatch(text, -1) {
			suffix := path.Clean("/" + m[1])
			if !slices.ContainsFunc(paths, func(name string) bool { return strings.HasSuffix("/"+name, suffix) }) {
				t.Errorf("%s cites the path %s, which does not exist", page, m[1])
			}
		}
	}
}
