//go:build !level3

package level

// Known is the highest level that this build knows.
const Known = Second
