//go:build level3

package level

// Known is that of the build that tries what comes next: level 3 has no release yet.
const Known = 3
