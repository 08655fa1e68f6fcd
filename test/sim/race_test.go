//go:build race

package sim

// The race detector makes everything ten times as slow.
const defaultSchedules, defaultCampaigns = 2, 1
