//go:build !nextlevel

package level

// Known is the highest level that this build knows.
const Known = Fourth
