//go:build !nextlevel

package level

// Known is the highest level that this version supports.
const Known = Seventh
