//go:build !race

package sim

const defaultSchedules, defaultCampaigns = 4, 3
