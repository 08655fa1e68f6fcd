//go:build !race

package sim

const defaultSchedules, defaultCampaigns, defaultProtocolCampaigns, defaultFeatureCampaigns = 4, 3, 1, 1
