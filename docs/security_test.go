package docs

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// securityRowTests maps the first cell of each table row in security.md, without the targets of its links, to the
// tests that try the row. Each test is a directory and a name.
var securityRowTests = map[string][]string{
	"someone between the hosts: a router, a switch, a provider": {
		"overlay TestUnencryptedNetworkAcceptsOnlyHostAddresses",
		"overlay TestWireGuardNetworkNeverLeaksCleartext",
		"overlay TestEncryptedNetworkRejectsInjectionAndReplay",
	},
	"a machine that sends from the address of a host": {
		"overlay TestUnencryptedNetworkAcceptsOnlyHostAddresses",
		"overlay TestEncryptedNetworkDropsForgedCleartext",
	},
	"any other machine, a host's user without root, or a container of another network": {
		"overlay TestUnencryptedNetworkAcceptsOnlyHostAddresses",
		"overlay TestEncryptedNetworkRejectsInjectionAndReplay",
		"internal/kernel TestOverlayAcceptsVXLANOnlyFromMembers",
	},
	"a container of the network": {
		"overlay TestUnencryptedNetworkAcceptsOnlyHostAddresses",
		"driver TestAntispoofDropsFramesWithForgedSource",
	},
	"a host that relays for others": {
		"overlay TestThirdHostRelaysBlockedWireGuardTraffic",
	},
	"whoever reaches the gossip port of a cluster without `SECRET`; weft refuses a new one": {
		"e2e/daemon TestNewClusterWithoutPasswordGetsNoOverlay",
		"internal/cluster/gossip TestForgedPacketDoesNotStopAdvertisements",
		"overlay TestAdmitRejectsEncryptionThatCannotWork",
		"overlay TestWireGuardPeersAreRemovedWithoutSecret",
	},
	"whoever may inspect the networks of a swarm without `SECRET`": {
		"overlay TestNewEncryptedSwarmNetworkNeedsSecret",
	},
	"someone on the default route, while the VPN between the hosts is down": {
		"e2e/daemon TestPlainOverlayStaysInsideItsVPN",
		"overlay TestWireGuardNetworkNeverLeaksCleartext",
	},
	"whoever knows `SECRET` or a token": {
		"e2e/daemon TestHostsJoinByToken",
		"overlay TestWireGuardNetworkNeverLeaksCleartext",
	},
	"root on a host of the cluster": {
		"internal/cluster TestViewReportsAddressClaimedByTwoRemoteHosts",
	},
	"DHCP, as one client for each container": {
		"e2e TestBystandersNoticeOnlyAllowedDifferences",
		"e2e TestLANNetworkWorksBehindDHCPSnoopingAndPortSecurity",
		"internal/dhcp TestProbePassesSnoopingAndKeepsHostsLease",
	},
	"up to three probes by ARP or neighbor discovery": {
		"e2e TestBystandersNoticeOnlyAllowedDifferences",
		"e2e TestProbeFindsDevicesBehindPortThatLimitsARP",
	},
	"three announcements by ARP or neighbor discovery": {
		"e2e TestBystandersNoticeOnlyAllowedDifferences",
		"internal/kernel TestAnnounceUpdatesNeighborCaches",
	},
	"ARP requests for the gateway": {
		"e2e TestDoctorAndExplainNameMACFilter",
	},
	"up to nine ARP requests for the next hop and the sender's own address": {
		"e2e TestFirstCommandNamesFaultsOfLAN",
		"cmd/weft/internal/inspect/nettrace TestProbeFirstHopTellsDuplicatesFromProxies",
	},
	"gossip and tunnels": {
		"e2e TestBystandersNoticeOnlyAllowedDifferences",
	},
	"mDNS, SSDP and Wake-on-LAN": {
		"e2e TestDiscoveryRelaysMDNSSSDPAndWakeOnLAN",
	},
	"tunnels: UDP 4793, UDP 7957 (WireGuard), IP protocol 50 (IPsec)": {
		"internal/kernel TestOverlayAcceptsVXLANOnlyFromMembers",
		"overlay TestWireGuardPeersAreHostsOfEncryptedNetworks",
		"overlay TestEncryptedNetworkDropsForgedCleartext",
		"overlay TestIPsecDropsReplayedAndSpoofedPackets",
	},
	"with `dns=true`: ports 53 and 153 at the gateway, and 127.101.102.116:153": {
		"internal/kernel TestResolverBridgeExposesOnlyDNSOnHost",
		"internal/resolver TestUnpermittedClientsGetNoResponse",
		"internal/resolver TestQueryLimitsArePerContainer",
		"driver/proxy/dns TestClientsResolveOnlyNamesOfTheirNetworks",
		"driver/proxy/dns TestRecreatedNetworkGetsNewResolver",
	},
	"ports 4795 and 4796 at the gateway of a network with `egress_allow`": {
		"e2e/daemon TestEgressBlocksPrivilegedContainer",
		"e2e/daemon TestEgressAllowsOnlyListedNames",
		"e2e/daemon TestEgressLimitsConnectionsPerContainer",
		"internal/resolver TestQueryLimitsArePerContainer",
	},
	"mDNS, SSDP and UDP 61900-61999, with `discovery`": {
		"e2e TestDiscoveryRelaysMDNSSSDPAndWakeOnLAN",
		"driver/proxy/discovery TestSendersAreAdmittedOnlyOnTheirOwnSide",
		"driver/proxy/discovery TestLimiterBoundsDatagramsPerSenderAndInTotal",
		"driver/proxy/discovery TestMDNSResponseToLANUsesPublishedPorts",
		"driver/proxy/discovery TestLANDeviceWinsSSDPNameConflict",
	},
	"published ports of a network with an egress gateway": {
		"driver TestPublishedPortsWorkBehindEgressGateway",
		"driver TestEgressGatewayLeaksNoPacketsUnderFaults",
	},
	"all ports of containers with `mode=routed`": {
		"e2e TestRoutedModeAnnouncesEachContainer",
		"driver TestRoutedNetworkChecksReversePathOfItsAddresses",
	},
	"relay ports": {
		"overlay/internal/paths TestRelayForwardsOnlyBetweenItsPair",
		"overlay/internal/paths TestElectionGivesEachPairTwoRelays",
	},
	"TCP and UDP 7947, gossip": {
		"internal/cluster/gossip TestStreamsThatAnnounceLargeSizeUseLittleMemory",
		"internal/cluster/gossip TestStreamsAreLimitedPerSourceAddress",
		"internal/cluster/gossip TestFloodOfForgedMessagesDoesNotFillLog",
		"internal/cluster/gossip TestGossipRejectsHostWithWrongKeyAndWarnsOnce",
	},
	"published ports": {
		"internal/kernel TestFirewallKeepsNeighborsOffHostLoopback",
		"internal/kernel TestProxyLimitsConnections",
		"internal/kernel TestUDPProxyLimitsSessions",
		"driver TestLoopbackPortIsClosedToOtherMachines",
	},
	"`METRICS`, off by default": {
		"cmd/weft/internal/daemon/web TestGuardRejectsForeignHostsAndWriteMethods",
		"cmd/weft/internal/daemon/web TestResponseRateIsLimitedUnderFlood",
		"cmd/weft/internal/daemon/web TestIdleConnectionsDoNotLockOutOtherClients",
		"cmd/weft/internal/daemon/page TestDataNeedsTokenButStaticFilesDoNot",
		"cmd/weft/internal/daemon/page TestConnectionsNeedTokenEvenIfTopologyDoesNot",
		"cmd/weft/internal/daemon/page TestTokenIsCreatedOnceAndStaysPrivate",
	},
	"127.0.0.1, during an upgrade from a bundle": {
		"cmd/weft/internal/manage/upgrade TestRegistryServesImageReadOnlyOnLoopback",
		"cmd/weft/internal/manage/upgrade TestArchiveOmitsStateAndSockets",
	},
	"the plugin's sockets, `weft`": {
		"internal/plugin TestListenCreatesPrivateSocketAndRemovesIt",
		"cmd/weft TestDoctorNeedsRoot",
	},
	"overlay": {
		"internal/kernel TestOverlayContainersCannotReachHost",
	},
	"overlay with `publish=all`": {
		"overlay TestPublishAllServesPortsOnEveryHost",
	},
	"bridge": {
		"internal/kernel TestFirewallAllowsOnlyIntendedConnections",
	},
	"LAN": {
		"internal/kernel TestMacvlanHostAndContainerReachEachOther",
		"e2e TestMacvlanBehavesLikeBuiltinDriver",
	},
	"bridge or overlay with a policy": {
		"e2e TestPolicyMatrixIsEnforcedAcrossHosts",
		"e2e TestPolicyMatrixIsEnforcedOnBridge",
		"e2e TestPolicyChangesLeakNoPacketsAcrossHosts",
	},
	"any of them, with `--internal`": {
		"internal/kernel TestProxyKeepsInternalNetworksOut",
	},
}

// securityClaimTests does the same for the claims outside the tables, by some of their words.
var securityClaimTests = map[string][]string{
	"A false reply can harm only": {
		"internal/dhcp TestInvalidRepliesAreIgnored",
		"internal/dhcp TestReplyIsTruncatedAndSanitizedBeforeStorage",
		"internal/kernel TestProbeIgnoresUnrelatedFrames",
	},
	"An address server's answers are checked": {
		"ipam TestServerInvalidResponsesAreRejected",
		"ipam TestServerOverHTTPSNeedsTokenAndCertificate",
		"contrib/weft-ipam TestHostTokenActsForItsHostAlone",
		"e2e/daemon TestAddressServerOrphanIsShownAndReleased",
	},
	"A published port on a LAN network opens no other port": {
		"driver TestPublishedPortDoesNotOpenHostToLANContainer",
		"driver TestPublishedPortOfLANContainerOpensNoOtherPath",
		"driver TestHostAccessLeavesOtherInterfacesToHostFirewall",
		"driver TestShimWithRouteKeepsHostReachableAfterPublish",
	},
	"drops the others for good": {
		"cmd/weft TestServeHandlesPluginCallsAndRemovesSockets",
	},
	"They still trust its keys": {
		"internal/cluster TestTableKeepsUnreachableHostForGraceTime",
	},
	"Change the password": {
		"e2e/daemon TestSecretRotationLosesNoTraffic",
	},
	"Root on one host can stop the traffic": {
		"overlay TestEncryptedNetworkRejectsInjectionAndReplay",
		"overlay TestTunnelAddressMustMatchAdvertisedKey",
	},
	"private key of an encrypted network never leaves the host": {
		"overlay TestWireGuardKeyPersistsAndIsNeverPrinted",
	},
}

// Each table row in security.md must have tests, and each entry of the maps above must still be on the page.
func TestEveryDocumentedThreatHasTests(t *testing.T) {
	text := regexp.MustCompile(`\[([^]]*)\]\([^)]*\)`).ReplaceAllString(read(t, "security.md"), "$1")
	var rows []string
	for block := range strings.SplitSeq(text, "\n\n") {
		if !strings.HasPrefix(block, "|") {
			continue
		}
		for _, line := range strings.Split(strings.TrimSpace(block), "\n")[2:] {
			row := strings.TrimSpace(strings.Split(line, "|")[1])
			if len(securityRowTests[row]) == 0 {
				t.Errorf("no test tries the row %q; add it to securityRowTests", row)
			}
			if slices.Contains(rows, row) {
				t.Errorf("two rows begin with %q", row)
			}
			rows = append(rows, row)
		}
	}
	for row := range securityRowTests {
		if !slices.Contains(rows, row) {
			t.Errorf("security.md has no row %q", row)
		}
	}
	unwrapped := strings.Join(strings.Fields(text), " ")
	for claim := range securityClaimTests {
		if !strings.Contains(unwrapped, claim) {
			t.Errorf("security.md does not say %q", claim)
		}
	}
}

func TestEveryDocumentedThreatNamesExistingTests(t *testing.T) {
	for _, table := range []map[string][]string{securityRowTests, securityClaimTests} {
		for claim, tests := range table {
			for _, test := range tests {
				dir, name, _ := strings.Cut(test, " ")
				declares := func(file string) bool { return strings.Contains(read(t, file), "\nfunc "+name+"(t ") }
				if !slices.ContainsFunc(glob(t, filepath.Join("..", dir, "*_test.go")), declares) {
					t.Errorf("%q: %s has no %s", claim, dir, name)
				}
			}
		}
	}
}
