//go:build nextlevel

package level

// Known is the highest level that this build knows. This build exists only to test upgrades.
const Known = Trial
