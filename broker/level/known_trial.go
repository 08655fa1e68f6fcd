//go:build nextlevel

package level

// Known is the highest level that this build supports. This build exists only to test upgrades.
const Known = Trial
