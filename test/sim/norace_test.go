//go:build !race

package sim

const defaultSchedules, defaultCampaigns, defaultProtocolCampaigns = 4, 3, 1
