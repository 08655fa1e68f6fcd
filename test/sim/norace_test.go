//go:build !race

package sim

const defaultSchedules, defaultCampaigns = 10, 6
