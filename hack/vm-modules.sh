#!/usr/bin/env bash
# Loads the modules that the tests need, in the machine of hack/vm.sh.
set -euo pipefail

# The kernel loads what a rule needs in the middle of a transaction and starts
# over. Emulated, that takes the first transaction near the ten seconds that the
# plugin has to answer a call.
modprobe -a nf_tables nft_chain_nat nft_compat nft_ct nft_fib_inet nft_fwd_netdev nft_hash nft_masq nft_nat xt_MASQUERADE xt_comment xt_mark \
	nft_limit nft_numgen nft_reject_inet nft_socket esp4 esp6 xfrm_interface vxlan
# The first state of IPsec loads eight modules more.
esp=(src 192.0.2.1 dst 192.0.2.2 proto esp spi 1)
ip xfrm state add "${esp[@]}" mode tunnel aead 'rfc4106(gcm(aes))' "0x$(printf %072d 0)" 128
ip xfrm state delete "${esp[@]}"
# No udev creates /dev/net/tun in advance.
modprobe tun
# Docker's ingress network balances with IPVS.
modprobe -a ip_vs ip_vs_rr xt_ipvs
