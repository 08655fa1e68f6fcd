//go:build race

package sim

// Run fewer seeds under the race detector, which makes everything ten times as slow.
const defaultSchedules, defaultCampaigns, defaultProtocolCampaigns, defaultFeatureCampaigns = 2, 1, 1, 1
