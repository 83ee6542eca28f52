package poolstatus

import "github.com/weftnet/weft/ipam/internal/prefetch"

// Server is the state of a pool whose addresses an address server grants.
type Server = prefetch.Status
