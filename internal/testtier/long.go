//go:build long

package testtier

// Long reports whether the tests were built with the tag "long".
const Long = true
