// Package testtier tells a test which tier it was built for, so that it can choose its size.
// A test that belongs to one tier only has a build tag instead. See docs/internals/testing.md.
package testtier

// Size returns long in a build with the tag "long", as in make test-full, and quick otherwise.
func Size[T any](quick, long T) T {
	if Long {
		return long
	}
	return quick
}
