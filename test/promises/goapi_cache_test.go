//go:build system

package promises

import (
	"crypto/sha256"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// cachedAPI returns a release's API, as a file for apidiff and as packages. Computing them compiles the release, so they are kept beside
// its executable.
func cachedAPI(t *testing.T, apidiff string, released build) (export string, packages goPackages) {
	key := fmt.Append(nil, released.goAPI)
	for _, producer := range []string{"../tools/go.sum", "goapi_test.go", "goapi_types_test.go", "goapi_cache_test.go"} {
		content, err := os.ReadFile(producer)
		check(t, err)
		key = append(key, content...)
	}
	dir := filepath.Join(filepath.Dir(released.binary), fmt.Sprintf("_api-%.8x", sha256.Sum256(key)))
	if _, err := os.Stat(dir); err != nil {
		storeAPI(t, apidiff, released, dir)
	}
	files, err := os.ReadDir(filepath.Join(dir, "packages"))
	check(t, err)
	archives := map[string]string{}
	for _, f := range files {
		path, err := url.PathUnescape(f.Name())
		check(t, err)
		archives[path] = filepath.Join(dir, "packages", f.Name())
	}
	if len(archives) == 0 {
		t.Fatalf("%s has no packages; remove it", dir)
	}
	return filepath.Join(dir, "export"), loadGoPackages(t, archives)
}

// storeAPI creates dir in one step, so that an interrupted test leaves no partial API.
func storeAPI(t *testing.T, apidiff string, released build, dir string) {
	work, err := os.MkdirTemp(filepath.Dir(dir), "_building-")
	check(t, err)
	check(t, os.Mkdir(filepath.Join(work, "packages"), 0o755))
	export, err := os.ReadFile(exportAPI(t, apidiff, released.source, released.goAPI))
	check(t, err)
	check(t, os.WriteFile(filepath.Join(work, "export"), export, 0o644))
	for path, archive := range compiledPackages(t, released.source, released.goAPI) {
		check(t, os.WriteFile(filepath.Join(work, "packages", url.PathEscape(path)), typesOf(t, archive), 0o644))
	}
	check(t, os.Rename(work, dir))
}

// typesOf returns a package's archive up to the end of its first member, which has the types. The machine code that follows is far larger.
func typesOf(t *testing.T, archive string) []byte {
	const sizeField, firstMember = 56, 68 // offsets in the ar format
	content, err := os.ReadFile(archive)
	check(t, err)
	size, err := strconv.Atoi(strings.TrimSpace(string(content[sizeField : sizeField+10])))
	check(t, err)
	return content[:firstMember+size]
}
