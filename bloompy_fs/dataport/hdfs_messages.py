"""The protobuf messages of HDFS. Each is a list of fields with number, name and type, in the notation of `protobuf.py`.

Fields that bloompy does not use are left out. `MESSAGES` has the RPC headers, the nested messages, and the messages of data transfer.
Each RPC method of the NameNode has its request in `ASKED` and its response in `ANSWERED`.
"""

from bloompy_fs.dataport.protobuf import messages

MESSAGES = messages({
    # --- RPC headers
    "Call": "1 kind uint,2 op uint,3 number sint,4 client bytes,5 retry sint",
    "Context": "2 user ?User,3 protocol str",
    "User": "1 effective str,2 real str",
    "Method": "1 name str,2 protocol str,3 version uint",
    "Reply": "1 number int,2 status uint,3 version uint,4 exception str,5 message str,6 detail uint,7 client bytes,8 retry sint",
    # --- files
    "Permission": "1 bits uint",
    "Status": "1 kind uint,2 name bytes,3 length uint,4 permission Permission,5 owner str,6 group str,7 modified int,8 accessed int,"
              "9 link bytes,10 replication uint,11 block_size uint,12 located ?LocatedBlocks,13 fid uint,14 children int,16 policy uint",
    "Listing": "1 entries *Status,2 left uint",
    "Summary": "1 length uint,2 files uint,3 directories uint,4 names_quota int,5 space uint,6 space_quota int,12 coding_policy str",
    "Defaults": "1 block_size uint,2 piece_size uint,3 packet_size uint,4 replication uint,5 buffer_size uint,6 encrypts bool,"
                "7 trash_min uint,8 checksum uint",
    "Acl": "1 owner str,2 group str,3 sticky bool,5 permission Permission",
    "Attribute": "2 name str",
    "Policy": "1 id uint,2 name str,3 kinds StorageKinds",
    "StorageKinds": "1 kinds *uint",
    "CorruptFiles": "1 paths *str,2 after str",
    # --- blocks
    "Block": "1 pool str,2 id uint,3 stamp uint,4 length uint",
    "Token": "1 identifier bytes,2 password bytes,3 kind str,4 service str",
    "Address": "1 ip str,2 host str,3 node str,4 data_port uint,5 web_port uint,6 port uint",
    "Node": "1 address Address,2 capacity uint,3 used uint,4 free uint,5 pool_used uint,6 seen_ms uint,7 transfers uint,8 rack str,"
            "10 state uint",
    "LocatedBlock": "1 block Block,2 offset uint,3 nodes *Node,4 corrupt bool,5 token Token,7 storage_kinds *uint,8 storages *str",
    "LocatedBlocks": "1 length uint,2 blocks *LocatedBlock,3 is_open bool,4 last ?LocatedBlock,5 is_last_complete bool",
    # --- data transfer
    "BlockHeader": "1 block Block,2 token ?Token",
    "ClientHeader": "1 header BlockHeader,2 client str",
    "Checksum": "1 kind uint,2 piece_size uint",
    "ReadBlock": "1 header ClientHeader,2 offset uint,3 length uint,4 checksums bool",
    "WriteBlock": "1 header ClientHeader,2 targets *Node,3 source ?Node,4 stage uint,5 pipeline_size uint,6 least uint,7 most uint,"
                  "8 stamp uint,9 checksum Checksum,11 storage_kind uint,12 target_kinds *uint",
    "TransferBlock": "1 header ClientHeader,2 targets *Node,3 target_kinds *uint",
    "BlockChecksum": "1 header BlockHeader",
    "Packet": "1 offset fixed64,2 number fixed64,3 is_last bool,4 length fixed32,5 syncs bool",
    # The fields numbered 100 and up are bloompy's extensions.
    "Ack": "1 number sint,2 replies *uint,3 below_ns uint,4 flags bytes,100 nodes *str,101 failures *Failure",
    "Failure": "1 node str,2 message str",
    "Begun": "1 checksum Checksum,2 offset uint",
    "Digest": "1 piece_size uint,2 pieces uint,3 md5 bytes,4 kind uint",
    "BlockReply": "1 status uint,2 bad_link str,3 digest ?Digest,4 begun ?Begun,5 message str",
    "Done": "1 status uint",
})  # fmt: skip

_METHODS_BY_MISSING_FEATURE = {
    "ACLs": "setAcl modifyAclEntries removeAclEntries removeDefaultAcl removeAcl",
    "extended attributes": "setXAttr removeXAttr",
    "symbolic links": "createSymlink",
    "snapshots": "allowSnapshot disallowSnapshot createSnapshot renameSnapshot deleteSnapshot getSnapshotListing getSnapshotDiffReport "
                 "getSnapshotDiffReportListing",
    "encryption zones": "createEncryptionZone reencryptEncryptionZone",
    "erasure coding": "setErasureCodingPolicy unsetErasureCodingPolicy addErasureCodingPolicies removeErasureCodingPolicy "
                      "enableErasureCodingPolicy disableErasureCodingPolicy",
    "cache pools": "addCachePool modifyCachePool removeCachePool addCacheDirective modifyCacheDirective removeCacheDirective",
    "delegation tokens": "renewDelegationToken cancelDelegationToken",
}  # fmt: skip
FEATURE_OF = {method: feature for feature, methods in _METHODS_BY_MISSING_FEATURE.items() for method in methods.split()}
"""Maps each unsupported method to the HDFS feature that bloompy lacks. These methods always fail, whatever their arguments."""

_PATH = "1 src str"
_NOTHING = ""
_RESULT = "1 result bool"
_LOCATED = "1 block LocatedBlock"
_PAGED = "listCachePools", "listCacheDirectives", "listEncryptionZones", "listReencryptionStatus"

ASKED = messages({
    "getFileInfo": _PATH,
    "getFileLinkInfo": _PATH,
    "getListing": "1 src str,2 after bytes,3 locates bool",
    "getContentSummary": _PATH,
    "getServerDefaults": _NOTHING,
    "getFsStats": _NOTHING,
    "getFsReplicatedBlockStats": _NOTHING,
    "getDatanodeReport": "1 which uint",
    "listCorruptFileBlocks": "1 src str,2 after str",
    "getPreferredBlockSize": _PATH,
    "getLinkTarget": _PATH,
    "getDelegationToken": "1 renewer str",
    "getDataEncryptionKey": _NOTHING,
    "checkAccess": "1 src str,2 mode uint",
    "mkdirs": "1 src str,2 permission Permission,3 parents bool",
    "rename": "1 src str,2 dst str",
    "rename2": "1 src str,2 dst str,3 overwrite bool",
    "delete": "1 src str,2 recursive bool",
    "setPermission": "1 src str,2 permission Permission",
    "setOwner": "1 src str,2 owner str,3 group str",
    "setTimes": "1 src str,2 modified int,3 accessed int",
    "setReplication": "1 src str,2 replication uint",
    "setQuota": "1 src str,2 names int,3 space int,4 kind uint",
    "setSafeMode": "1 action uint,2 checked bool",
    "truncate": "1 src str,2 length uint,3 client str",
    "concat": "1 src str,2 sources *str",
    "create": "1 src str,2 permission Permission,3 client str,4 flags uint,5 parents bool,6 replication uint,7 block_size uint,"
              "10 coding_policy str,11 storage_policy str",
    "append": "1 src str,2 client str,3 flags uint",
    "addBlock": "1 src str,2 client str,3 previous ?Block,4 excluded *Node,5 fid uint,6 favoured *str",
    "abandonBlock": "1 block Block,2 src str,3 client str,4 fid uint",
    "getAdditionalDatanode": "1 src str,2 block Block,3 nodes *Node,4 excluded *Node,5 count uint,6 client str,7 storages *str,8 fid uint",
    "updateBlockForPipeline": "1 block Block,2 client str",
    "updatePipeline": "1 client str,2 old Block,3 new Block,4 nodes *Address,5 storages *str",
    "fsync": "1 src str,2 client str,3 length sint,4 fid uint",
    "complete": "1 src str,2 client str,3 last ?Block,4 fid uint",
    "renewLease": "1 client str",
    "recoverLease": "1 src str,2 client str",
    "isFileClosed": _PATH,
    "getBlockLocations": "1 src str,2 offset uint,3 length uint",
    "reportBadBlocks": "1 blocks *LocatedBlock",
    # --- features that this file system lacks
    "getXAttrs": "1 src str,2 wanted *Attribute",
    "setStoragePolicy": "1 src str,2 policy str",
    "rollingUpgrade": "1 action uint",
    **dict.fromkeys(("listXAttrs", "getAclStatus", "getErasureCodingPolicy", "getStoragePolicy", "unsetStoragePolicy",
                     "satisfyStoragePolicy"), _PATH),
    **dict.fromkeys(("getEZForPath", "getEnclosingRoot", "getSnapshottableDirListing", "getErasureCodingPolicies", "getErasureCodingCodecs",
                     "getFsECBlockGroupStats", "getStoragePolicies", "getSlowDatanodeReport", *_PAGED, *FEATURE_OF), _NOTHING),
}, MESSAGES)  # fmt: skip
"""The request message of each RPC method."""

ANSWERED = messages({
    **dict.fromkeys(ASKED, _NOTHING),
    **dict.fromkeys(("getFileInfo", "getFileLinkInfo", "create"), "1 status ?Status"),
    **dict.fromkeys(("mkdirs", "rename", "delete", "setReplication", "setSafeMode", "truncate", "complete", "recoverLease", "isFileClosed"),
                    _RESULT),
    **dict.fromkeys(("addBlock", "getAdditionalDatanode", "updateBlockForPipeline"), _LOCATED),
    **dict.fromkeys(_PAGED, "2 has_more bool"),
    "getListing": "1 listing ?Listing",
    "getContentSummary": "1 summary Summary",
    "getServerDefaults": "1 defaults Defaults",
    "getFsStats": "1 capacity uint,2 used uint,3 free uint,4 under_replicated uint,5 corrupt uint,6 missing uint,7 missing_only uint,"
                  "8 future uint,9 to_delete uint",
    "getFsReplicatedBlockStats": "1 under_replicated uint,2 corrupt uint,3 missing uint,4 missing_only uint,5 future uint,6 to_delete uint",
    "getFsECBlockGroupStats": "1 under_replicated uint,2 corrupt uint,3 missing uint,4 future uint,5 to_delete uint",
    "listCorruptFileBlocks": "1 corrupt CorruptFiles",
    "getAclStatus": "1 acl Acl",
    "getStoragePolicy": "1 policy Policy",
    "getStoragePolicies": "1 policies *Policy",
    "getEnclosingRoot": "1 path str",
    "getDatanodeReport": "1 nodes *Node",
    "getPreferredBlockSize": "1 size uint",
    "getLinkTarget": "1 target str",
    "append": "1 block ?LocatedBlock,2 status ?Status",
    "getBlockLocations": "1 located ?LocatedBlocks",
}, MESSAGES)  # fmt: skip
"""The response message of each RPC method."""
