//go:build race

package sim

// The race detector makes everything ten times as slow.
const defaultSchedules, defaultCampaigns, defaultProtocolCampaigns = 2, 1, 1
