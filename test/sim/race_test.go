//go:build race

package sim

// The race detector makes everything ten times as slow.
const defaultSchedules, defaultCampaigns, defaultProtocolCampaigns, defaultFeatureCampaigns = 2, 1, 1, 1
