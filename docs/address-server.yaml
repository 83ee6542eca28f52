openapi: 3.1.0
info:
  title: Address server for weft
  version: "1"
  description: |
    A service of the site that assigns subnets and addresses to Docker hosts
    with `--ipam-opt server=URL`.

    Every call is a POST of JSON, and must be safe to repeat: weft waits 8
    seconds at most, and then cannot know what the server did. Both sides
    ignore fields that they do not know. weft follows no redirect, and reads
    1 MiB of an answer at most.

    Subnets and destinations have a prefix length (`10.20.0.0/24`); addresses
    have none (`10.20.0.2`).

    With `server=unix:NAME`, weft sends plain HTTP to the socket NAME in the
    plugin's state directory, and the paths have no prefix. That directory's
    path is too long for a socket: change into it, and bind NAME.

    A server never changes or frees an address for another host than the one
    that took it.
servers:
  - url: https://ipam.lab.example/weft
security:
  - token: []
paths:
  /network:
    post:
      summary: Find or create a network, and note that the host uses it
      description: |
        The server looks for the network that this host requested with `key`,
        else for `networkName` in the family, else for `subnet`. If there is
        none, it creates one with `subnet`, or the next free one of
        `prefixLength`, or refuses. Hosts that give one name get one network.
        A Docker network with IPv4 and IPv6 makes two calls.
      requestBody:
        content:
          application/json:
            schema:
              required: [host, key]
              properties:
                host: {$ref: "#/components/schemas/host"}
                hostName: {$ref: "#/components/schemas/hostName"}
                key: {$ref: "#/components/schemas/key"}
                subnet: {type: string, description: "`--subnet`"}
                prefixLength: {type: integer, description: "`server.prefix`"}
                networkName: {type: string, description: "`server.network`"}
                ipv6: {type: boolean}
                options: {$ref: "#/components/schemas/options"}
      responses:
        "200":
          description: The network.
          content:
            application/json:
              schema:
                required: [network, subnet]
                properties:
                  network: {$ref: "#/components/schemas/network"}
                  subnet: {type: string}
                  gateway:
                    type: string
                    description: >-
                      No host is ever granted this address. For IPv6, it may
                      also be the subnet's own address, or link-local.
                  mtu: {type: integer}
                  routes:
                    type: array
                    items:
                      required: [destination, nextHop]
                      properties:
                        destination: {type: string}
                        nextHop: {type: string}
        default: {$ref: "#/components/responses/error"}
  /take:
    post:
      summary: Grant an address to the host
      description: |
        With `address`, that one; the call succeeds if the host has it already.
        Without, the one that was granted for `key`, or else the next free one.
        A host takes addresses before containers need them.
      requestBody:
        content:
          application/json:
            schema:
              required: [host, network, key]
              properties:
                host: {$ref: "#/components/schemas/host"}
                hostName: {$ref: "#/components/schemas/hostName"}
                network: {$ref: "#/components/schemas/network"}
                key: {$ref: "#/components/schemas/key"}
                address: {type: string}
                options:
                  $ref: "#/components/schemas/options"
                  description: The same as in the call network.
      responses:
        "200":
          description: The address.
          content:
            application/json:
              schema:
                required: [address]
                properties:
                  address: {type: string}
                  mac:
                    type: string
                    description: |
                      The container gets this unicast MAC address, unless its
                      user gives another.
        default: {$ref: "#/components/responses/error"}
  /bind:
    post:
      summary: Say who uses an address
      description: |
        Each bind replaces the last, so one that weft has stopped waiting for
        must not take effect after a later one.

        A bind is repeated when the host learns the container's name. It may
        come after the container's start, if that is a restart or the server
        was away. Without `endpoint`, the address is spare again: the server
        clears the name, and keeps what the last options did, because the host
        may give the address to a container with the same options and the same
        labels before it can bind again.
      requestBody:
        content:
          application/json:
            schema:
              required: [host, network, address]
              properties:
                host: {$ref: "#/components/schemas/host"}
                hostName: {$ref: "#/components/schemas/hostName"}
                network: {$ref: "#/components/schemas/network"}
                address: {type: string}
                endpoint: {type: string, description: Docker's endpoint ID.}
                mac: {type: string, description: The one that it really has.}
                name: {type: string, description: The container's, if known.}
                ovsBridge:
                  type: string
                  description: The endpoint's Open vSwitch bridge, if known.
                options:
                  $ref: "#/components/schemas/options"
                  description: Those of the endpoint.
      responses:
        "200":
          description: The address is bound.
          content:
            application/json:
              schema:
                properties:
                  labels:
                    description: |
                      The `external_ids` of an Open vSwitch port. A value has 1 to
                      128 letters, digits or `._:-`. Of two addresses, only the
                      labels of IPv4 count.
                    additionalProperties: false
                    properties:
                      iface-id: {type: string}
                      iface-status: {type: string}
                      vm-id: {type: string}
        default: {$ref: "#/components/responses/error"}
  /give-back:
    post:
      summary: Free an address
      description: It succeeds, and changes nothing, if the host lacks it.
      requestBody:
        content:
          application/json:
            schema:
              required: [host, network, address]
              properties:
                host: {$ref: "#/components/schemas/host"}
                hostName: {$ref: "#/components/schemas/hostName"}
                network: {$ref: "#/components/schemas/network"}
                address: {type: string}
      responses:
        "200": {description: "The body is `{}`."}
        default: {$ref: "#/components/responses/error"}
  /list:
    post:
      summary: List the host's addresses in a network
      requestBody:
        content:
          application/json:
            schema:
              required: [host, network]
              properties:
                host: {$ref: "#/components/schemas/host"}
                hostName: {$ref: "#/components/schemas/hostName"}
                network: {$ref: "#/components/schemas/network"}
      responses:
        "200":
          description: All of them.
          content:
            application/json:
              schema:
                properties:
                  addresses: {type: array, items: {type: string}}
                  handover:
                    type: boolean
                    description: The server has the call wanted.
        default: {$ref: "#/components/responses/error"}
  /wanted:
    post:
      summary: List the host's addresses that other hosts have tried to take
      description: |
        Optional. If list says `handover`, the host calls this about every 5
        seconds. It gives back the addresses that are spare, and then calls
        again. Those that it still has by then, it keeps. The server must not
        decide that itself: a container may use an address before its bind.
      requestBody:
        content:
          application/json:
            schema:
              required: [host, network]
              properties:
                host: {$ref: "#/components/schemas/host"}
                hostName: {$ref: "#/components/schemas/hostName"}
                network: {$ref: "#/components/schemas/network"}
      responses:
        "200":
          description: Those that no earlier call has returned.
          content:
            application/json:
              schema:
                properties:
                  addresses: {type: array, items: {type: string}}
        default: {$ref: "#/components/responses/error"}
  /release-network:
    post:
      summary: Free all that the host has in a network
      description: |
        The host names the network by its ID or, if it never got the answer to
        the call network, by that call's `key`. The server deletes a network
        only if a host created it and nobody else uses it. The call succeeds if
        there is nothing to release.
      requestBody:
        content:
          application/json:
            schema:
              required: [host]
              properties:
                host: {$ref: "#/components/schemas/host"}
                hostName: {$ref: "#/components/schemas/hostName"}
                network: {$ref: "#/components/schemas/network"}
                key: {$ref: "#/components/schemas/key"}
      responses:
        "200": {description: "The body is `{}`."}
        default: {$ref: "#/components/responses/error"}
components:
  securitySchemes:
    token:
      type: http
      scheme: bearer
      description: |
        Not sent to a Unix socket. A server may tie a token to one `host`, and
        answer 403 to calls for another.
  schemas:
    host:
      type: string
      pattern: ^[A-Za-z0-9._-]{1,64}$
      description: The ID of the host, which never changes.
    hostName: {type: string, description: For people; it may change.}
    network:
      type: string
      maxLength: 255
      description: The server's ID of a network.
    key:
      type: string
      pattern: ^[A-Za-z0-9._-]{1,64}$
      description: A random word. A repeated call has the same.
    options:
      type: object
      additionalProperties: {type: string}
      description: |
        The user's options `server.KEY=VALUE`, without the prefix. The server
        refuses those that it does not know.
  responses:
    error:
      description: |
        400 and 409 refuse the call, and nothing was done. After any other
        status, weft treats the server as away. Users read `error`.
      content:
        application/json:
          schema:
            properties:
              error: {type: string}
              pending:
                type: boolean
                description: |
                  With 409 for take: another host has the address, and is being
                  asked for it. weft repeats the call for up to 7 seconds.
