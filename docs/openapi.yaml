openapi: 3.0.3
info:
  title: The JSON API of libstorpool
  description: StorPool's JSON API over HTTP; docs/reference/json-api.md says more, docs/reference/compatibility.md what is not here.
  version: "1.0"
servers:
  - url: http://127.0.0.1:81/ctrl/1.0
security:
  - token: []
paths:
  /AllPeersActiveRequests:
    get:
      operationId: AllPeersActiveRequests
      description: The feature does not exist here.
      responses: {"501": {$ref: "#/components/responses/Error"}}
  /AttachmentsList:
    get:
      operationId: AttachmentsList
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Attachments"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /ClientActiveRequests/{clientId}:
    parameters:
      - {name: clientId, in: path, required: true, schema: {type: string}}
    get:
      operationId: ClientActiveRequests
      description: The feature does not exist here.
      responses: {"501": {$ref: "#/components/responses/Error"}}
  /ClientConfigWait/{clientId}:
    parameters:
      - {name: clientId, in: path, required: true, schema: {type: string}}
    get:
      operationId: ClientConfigWait
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Any"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /ClientsConfigDump:
    get:
      operationId: ClientsConfigDump
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Any"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /ClusterAdd:
    post:
      operationId: ClusterAdd
      description: The feature does not exist here.
      responses: {"501": {$ref: "#/components/responses/Error"}}
  /ClusterRemove:
    post:
      operationId: ClusterRemove
      description: The feature does not exist here.
      responses: {"501": {$ref: "#/components/responses/Error"}}
  /ClusterRename:
    post:
      operationId: ClusterRename
      description: The feature does not exist here.
      responses: {"501": {$ref: "#/components/responses/Error"}}
  /ClustersList:
    get:
      operationId: ClustersList
      description: The feature does not exist here.
      responses: {"501": {$ref: "#/components/responses/Error"}}
  /DiskActiveRequests/{diskId}:
    parameters:
      - {name: diskId, in: path, required: true, schema: {type: string}}
    get:
      operationId: DiskActiveRequests
      description: The feature does not exist here.
      responses: {"501": {$ref: "#/components/responses/Error"}}
  /DiskDescribe/{diskId}:
    parameters:
      - {name: diskId, in: path, required: true, schema: {type: string}}
    get:
      operationId: DiskDescribe
      description: The feature does not exist here.
      responses: {"501": {$ref: "#/components/responses/Error"}}
  /DiskEject/{diskId}:
    parameters:
      - {name: diskId, in: path, required: true, schema: {type: string}}
    post:
      operationId: DiskEject
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Change"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /DiskForget/{diskId}:
    parameters:
      - {name: diskId, in: path, required: true, schema: {type: string}}
    post:
      operationId: DiskForget
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/DiskForget"}}}}
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Change"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /DiskIgnore/{diskId}:
    parameters:
      - {name: diskId, in: path, required: true, schema: {type: string}}
    post:
      operationId: DiskIgnore
      description: The feature does not exist here.
      responses: {"501": {$ref: "#/components/responses/Error"}}
  /DiskRetrim/{diskId}:
    parameters:
      - {name: diskId, in: path, required: true, schema: {type: string}}
    post:
      operationId: DiskRetrim
      description: The feature does not exist here.
      responses: {"501": {$ref: "#/components/responses/Error"}}
  /DiskScrubContinue/{diskId}:
    parameters:
      - {name: diskId, in: path, required: true, schema: {type: string}}
    post:
      operationId: DiskScrubContinue
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Change"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /DiskScrubPause/{diskId}:
    parameters:
      - {name: diskId, in: path, required: true, schema: {type: string}}
    post:
      operationId: DiskScrubPause
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Change"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /DiskScrubStart/{diskId}:
    parameters:
      - {name: diskId, in: path, required: true, schema: {type: string}}
    post:
      operationId: DiskScrubStart
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Change"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /DiskSetDescription/{diskId}:
    parameters:
      - {name: diskId, in: path, required: true, schema: {type: string}}
    post:
      operationId: DiskSetDescription
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/DiskDescription"}}}}
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Change"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /DiskSoftEject/{diskId}:
    parameters:
      - {name: diskId, in: path, required: true, schema: {type: string}}
    post:
      operationId: DiskSoftEject
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Change"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /DiskSoftEjectCancel/{diskId}:
    parameters:
      - {name: diskId, in: path, required: true, schema: {type: string}}
    post:
      operationId: DiskSoftEjectCancel
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Change"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /DiskSoftEjectPause/{diskId}:
    parameters:
      - {name: diskId, in: path, required: true, schema: {type: string}}
    post:
      operationId: DiskSoftEjectPause
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Change"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /DisksList:
    get:
      operationId: DisksList
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Disks"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /ExportsList:
    get:
      operationId: ExportsList
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {type: object, required: [exports], properties: {exports: {type: array, items: {type: object, required: [snapshot, location, globalId, backingUp]}}}}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /FaultSetsList:
    get:
      operationId: FaultSetsList
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Any"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /KV:
    get:
      operationId: KV
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Buckets"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /KV/Create/{bucketName}:
    parameters:
      - {name: bucketName, in: path, required: true, schema: {type: string}}
    post:
      operationId: KVCreate
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Change"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /KV/Delete/{bucketName}:
    parameters:
      - {name: bucketName, in: path, required: true, schema: {type: string}}
    post:
      operationId: KVDelete
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Change"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /KV/Get/{bucketName}/{keyName}:
    parameters:
      - {name: bucketName, in: path, required: true, schema: {type: string}}
      - {name: keyName, in: path, required: true, schema: {type: string}}
    get:
      operationId: KVGet
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Bucket"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /KV/List/{bucketName}:
    parameters:
      - {name: bucketName, in: path, required: true, schema: {type: string}}
    get:
      operationId: KVList
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Bucket"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /KV/Set/{bucketName}:
    parameters:
      - {name: bucketName, in: path, required: true, schema: {type: string}}
    post:
      operationId: KVSet
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/KeyValueSet"}}}}
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Change"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /LocationAdd:
    post:
      operationId: LocationAdd
      requestBody: {content: {application/json: {schema: {type: object, required: [name], properties: {id: {type: string}, name: {type: string}}}}}}
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Change"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /LocationRemove:
    post:
      operationId: LocationRemove
      requestBody: {content: {application/json: {schema: {type: object, required: [location], properties: {location: {type: string}}}}}}
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Change"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /LocationRename:
    post:
      operationId: LocationRename
      requestBody: {content: {application/json: {schema: {type: object, required: [location, name], properties: {location: {type: string}, name: {type: string}}}}}}
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Change"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /LocationUpdate:
    post:
      operationId: LocationUpdate
      requestBody: {content: {application/json: {schema: {type: object, required: [location], properties: {location: {type: string}, sendBufferSize: {type: integer}, recvBufferSize: {type: integer}}}}}}
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Change"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /LocationsList:
    get:
      operationId: LocationsList
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {type: object, required: [locations], properties: {locations: {type: array, items: {type: object, required: [id, name]}}}}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /MaintenanceComplete:
    post:
      operationId: MaintenanceComplete
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/MaintenanceComplete"}}}}
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Change"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /MaintenanceList:
    get:
      operationId: MaintenanceList
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/MaintenanceList"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /MaintenanceSet:
    post:
      operationId: MaintenanceSet
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/MaintenanceSet"}}}}
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Change"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /NetworkPeersList:
    get:
      operationId: NetworkPeersList
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Any"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /PlacementGroupDelete/{placementGroupName}:
    parameters:
      - {name: placementGroupName, in: path, required: true, schema: {type: string}}
    post:
      operationId: PlacementGroupDelete
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Change"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /PlacementGroupDescribe/{placementGroupName}:
    parameters:
      - {name: placementGroupName, in: path, required: true, schema: {type: string}}
    get:
      operationId: PlacementGroupDescribe
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Any"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /PlacementGroupUpdate/{placementGroupName}:
    parameters:
      - {name: placementGroupName, in: path, required: true, schema: {type: string}}
    post:
      operationId: PlacementGroupUpdate
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/PlacementGroupUpdate"}}}}
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Change"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /PlacementGroupsList:
    get:
      operationId: PlacementGroupsList
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Any"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /RemoteBridgeAdd:
    post:
      operationId: RemoteBridgeAdd
      description: The feature does not exist here.
      responses: {"501": {$ref: "#/components/responses/Error"}}
  /RemoteBridgeRemove:
    post:
      operationId: RemoteBridgeRemove
      description: The feature does not exist here.
      responses: {"501": {$ref: "#/components/responses/Error"}}
  /RemoteBridgesList:
    get:
      operationId: RemoteBridgesList
      description: The feature does not exist here.
      responses: {"501": {$ref: "#/components/responses/Error"}}
  /ServerDiskDescribe/{serverId}/{diskId}:
    parameters:
      - {name: serverId, in: path, required: true, schema: {type: string}}
      - {name: diskId, in: path, required: true, schema: {type: string}}
    get:
      operationId: ServerDiskDescribe
      description: The feature does not exist here.
      responses: {"501": {$ref: "#/components/responses/Error"}}
  /ServerDisksList/{serverId}:
    parameters:
      - {name: serverId, in: path, required: true, schema: {type: string}}
    get:
      operationId: ServerDisksList
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Disks"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /ServersList:
    get:
      operationId: ServersList
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/ClusterStatus"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /ServersListBlocked:
    get:
      operationId: ServersListBlocked
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/ClusterStatus"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /ServicesList:
    get:
      operationId: ServicesList
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/ClusterStatus"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /Snapshot/{snapshotName}:
    parameters:
      - {name: snapshotName, in: path, required: true, schema: {type: string}}
    get:
      operationId: Snapshot
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Volumes"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /SnapshotDelete/{snapshotName}:
    parameters:
      - {name: snapshotName, in: path, required: true, schema: {type: string}}
    post:
      operationId: SnapshotDelete
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Change"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /SnapshotDeleteById/{globalVolumeId}:
    parameters:
      - {name: globalVolumeId, in: path, required: true, schema: {type: string}}
    post:
      operationId: SnapshotDeleteById
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Change"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /SnapshotDescribe/{snapshotName}:
    parameters:
      - {name: snapshotName, in: path, required: true, schema: {type: string}}
    get:
      operationId: SnapshotDescribe
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Any"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /SnapshotExport:
    post:
      operationId: SnapshotExport
      requestBody: {content: {application/json: {schema: {type: object, required: [snapshot, location], properties: {snapshot: {type: string}, location: {type: string}}}}}}
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Change"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /SnapshotFromRemote:
    post:
      operationId: SnapshotFromRemote
      requestBody: {content: {application/json: {schema: {type: object, required: [remoteLocation, remoteId], properties: {remoteLocation: {type: string}, remoteId: {type: string}, name: {type: string}, template: {type: string}, replication: {type: integer}, placeAll: {type: string}, placeHead: {type: string}, placeTail: {type: string}, export: {type: boolean}, tags: {type: object, additionalProperties: {type: string}}}}}}}
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Change"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /SnapshotGetInfo/{snapshotName}:
    parameters:
      - {name: snapshotName, in: path, required: true, schema: {type: string}}
    get:
      operationId: SnapshotGetInfo
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Any"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /SnapshotMoveToRemote/{snapshotName}:
    parameters:
      - {name: snapshotName, in: path, required: true, schema: {type: string}}
    post:
      operationId: SnapshotMoveToRemote
      description: The feature does not exist here.
      responses: {"501": {$ref: "#/components/responses/Error"}}
  /SnapshotRebase/{snapshotName}:
    parameters:
      - {name: snapshotName, in: path, required: true, schema: {type: string}}
    post:
      operationId: SnapshotRebase
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/Rebase"}}}}
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Change"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /SnapshotUnexport:
    post:
      operationId: SnapshotUnexport
      requestBody: {content: {application/json: {schema: {type: object, required: [snapshot], properties: {snapshot: {type: string}, location: {type: string}, all: {type: boolean}, force: {type: boolean}}}}}}
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Change"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /SnapshotUpdate/{snapshotName}:
    parameters:
      - {name: snapshotName, in: path, required: true, schema: {type: string}}
    post:
      operationId: SnapshotUpdate
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/SnapshotUpdate"}}}}
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Change"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /SnapshotUpdateVag/{snapshotName}:
    parameters:
      - {name: snapshotName, in: path, required: true, schema: {type: string}}
    post:
      operationId: SnapshotUpdateVag
      description: The feature does not exist here.
      responses: {"501": {$ref: "#/components/responses/Error"}}
  /SnapshotsList:
    get:
      operationId: SnapshotsList
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Volumes"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /SnapshotsRemoteList:
    get:
      operationId: SnapshotsRemoteList
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {type: object, required: [snapshots], properties: {snapshots: {type: array, items: {type: object, required: [name, location, creationTimestamp, size, remoteId]}}}}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /SnapshotsRemoteUnexport:
    post:
      operationId: SnapshotsRemoteUnexport
      requestBody: {content: {application/json: {schema: {type: object, required: [remoteSnapshots], properties: {remoteSnapshots: {type: array, items: {type: object, required: [location, globalSnapshotId], properties: {location: {type: string}, globalSnapshotId: {type: string}, targetDeleteDate: {type: integer}, deleteAfter: {type: integer}}}}}}}}}
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Change"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /SnapshotsSpace:
    get:
      operationId: SnapshotsSpace
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Any"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /TasksList:
    get:
      operationId: TasksList
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Any"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /VagList/{vagName}:
    parameters:
      - {name: vagName, in: path, required: true, schema: {type: string}}
    get:
      operationId: VagList
      description: The feature does not exist here.
      responses: {"501": {$ref: "#/components/responses/Error"}}
  /VagUpdate:
    post:
      operationId: VagUpdate
      description: The feature does not exist here.
      responses: {"501": {$ref: "#/components/responses/Error"}}
  /Volume/{volumeName}:
    parameters:
      - {name: volumeName, in: path, required: true, schema: {type: string}}
    get:
      operationId: Volume
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Volumes"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /VolumeAbandonDisk/{volumeName}:
    parameters:
      - {name: volumeName, in: path, required: true, schema: {type: string}}
    post:
      operationId: VolumeAbandonDisk
      description: The feature does not exist here.
      responses: {"501": {$ref: "#/components/responses/Error"}}
  /VolumeAcquire/{volumeName}:
    parameters:
      - {name: volumeName, in: path, required: true, schema: {type: string}}
    post:
      operationId: VolumeAcquire
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Any"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /VolumeBackup:
    post:
      operationId: VolumeBackup
      requestBody: {content: {application/json: {schema: {type: object, required: [volume, location], properties: {volume: {type: string}, location: {type: string}, tags: {type: object, additionalProperties: {type: string}}}}}}}
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {allOf: [{$ref: "#/components/schemas/Change"}, {type: object, required: [remoteId], properties: {remoteId: {type: string}}}]}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /VolumeBalancerDisksList:
    get:
      operationId: VolumeBalancerDisksList
      description: The feature does not exist here.
      responses: {"501": {$ref: "#/components/responses/Error"}}
  /VolumeBalancerSnapshotDiskSets/{snapshotName}:
    parameters:
      - {name: snapshotName, in: path, required: true, schema: {type: string}}
    get:
      operationId: VolumeBalancerSnapshotDiskSets
      description: The feature does not exist here.
      responses: {"501": {$ref: "#/components/responses/Error"}}
  /VolumeBalancerSnapshotDisks/{snapshotName}:
    parameters:
      - {name: snapshotName, in: path, required: true, schema: {type: string}}
    get:
      operationId: VolumeBalancerSnapshotDisks
      description: The feature does not exist here.
      responses: {"501": {$ref: "#/components/responses/Error"}}
  /VolumeBalancerStatus:
    get:
      operationId: getVolumeBalancerStatus
      description: The feature does not exist here.
      responses: {"501": {$ref: "#/components/responses/Error"}}
    post:
      operationId: postVolumeBalancerStatus
      description: The feature does not exist here.
      responses: {"501": {$ref: "#/components/responses/Error"}}
  /VolumeBalancerVolumeDiskSets/{volumeName}:
    parameters:
      - {name: volumeName, in: path, required: true, schema: {type: string}}
    get:
      operationId: VolumeBalancerVolumeDiskSets
      description: The feature does not exist here.
      responses: {"501": {$ref: "#/components/responses/Error"}}
  /VolumeBalancerVolumeDisks/{volumeName}:
    parameters:
      - {name: volumeName, in: path, required: true, schema: {type: string}}
    get:
      operationId: VolumeBalancerVolumeDisks
      description: The feature does not exist here.
      responses: {"501": {$ref: "#/components/responses/Error"}}
  /VolumeBalancerVolumesStatus:
    get:
      operationId: VolumeBalancerVolumesStatus
      description: The feature does not exist here.
      responses: {"501": {$ref: "#/components/responses/Error"}}
  /VolumeCreate:
    post:
      operationId: VolumeCreate
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/VolumeCreate"}}}}
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Created"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /VolumeDelete/{volumeName}:
    parameters:
      - {name: volumeName, in: path, required: true, schema: {type: string}}
    post:
      operationId: VolumeDelete
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/VolumeDelete"}}}}
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Change"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /VolumeDescribe/{volumeName}:
    parameters:
      - {name: volumeName, in: path, required: true, schema: {type: string}}
    get:
      operationId: VolumeDescribe
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Any"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /VolumeExport/{volumeName}:
    parameters:
      - {name: volumeName, in: path, required: true, schema: {type: string}}
    post:
      operationId: VolumeExport
      description: The feature does not exist here.
      responses: {"501": {$ref: "#/components/responses/Error"}}
  /VolumeExportsList:
    get:
      operationId: VolumeExportsList
      description: The feature does not exist here.
      responses: {"501": {$ref: "#/components/responses/Error"}}
  /VolumeFreeze/{volumeName}:
    parameters:
      - {name: volumeName, in: path, required: true, schema: {type: string}}
    post:
      operationId: VolumeFreeze
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/Freeze"}}}}
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Change"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /VolumeFromRemote:
    post:
      operationId: VolumeFromRemote
      requestBody: {content: {application/json: {schema: {type: object, required: [remoteLocation, remoteId, name], properties: {remoteLocation: {type: string}, remoteId: {type: string}, name: {type: string}, template: {type: string}, replication: {type: integer}, placeAll: {type: string}, placeHead: {type: string}, placeTail: {type: string}, export: {type: boolean}, tags: {type: object, additionalProperties: {type: string}}}}}}}
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Change"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /VolumeGetInfo/{volumeName}:
    parameters:
      - {name: volumeName, in: path, required: true, schema: {type: string}}
    get:
      operationId: VolumeGetInfo
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Any"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /VolumeListSnapshots/{volumeName}:
    parameters:
      - {name: volumeName, in: path, required: true, schema: {type: string}}
    get:
      operationId: VolumeListSnapshots
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Volumes"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /VolumeMoveToRemote/{volumeName}:
    parameters:
      - {name: volumeName, in: path, required: true, schema: {type: string}}
    post:
      operationId: VolumeMoveToRemote
      description: The feature does not exist here.
      responses: {"501": {$ref: "#/components/responses/Error"}}
  /VolumeRebase/{volumeName}:
    parameters:
      - {name: volumeName, in: path, required: true, schema: {type: string}}
    post:
      operationId: VolumeRebase
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/Rebase"}}}}
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Change"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /VolumeRelocatorDisksList:
    get:
      operationId: VolumeRelocatorDisksList
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Any"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /VolumeRelocatorSnapshotDisks/{snapshotName}:
    parameters:
      - {name: snapshotName, in: path, required: true, schema: {type: string}}
    get:
      operationId: VolumeRelocatorSnapshotDisks
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Any"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /VolumeRelocatorStatus:
    get:
      operationId: VolumeRelocatorStatus
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Any"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /VolumeRelocatorVolumeDisks/{volumeName}:
    parameters:
      - {name: volumeName, in: path, required: true, schema: {type: string}}
    get:
      operationId: VolumeRelocatorVolumeDisks
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Any"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /VolumeRevert/{volumeName}:
    parameters:
      - {name: volumeName, in: path, required: true, schema: {type: string}}
    post:
      operationId: VolumeRevert
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/Revert"}}}}
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Change"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /VolumeSnapshot/{volumeName}:
    parameters:
      - {name: volumeName, in: path, required: true, schema: {type: string}}
    post:
      operationId: VolumeSnapshot
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/SnapshotCreate"}}}}
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Change"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /VolumeTemplateCreate:
    post:
      operationId: VolumeTemplateCreate
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/TemplateCreate"}}}}
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Change"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /VolumeTemplateDelete/{templateName}:
    parameters:
      - {name: templateName, in: path, required: true, schema: {type: string}}
    post:
      operationId: VolumeTemplateDelete
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Change"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /VolumeTemplateDescribe/{templateName}:
    parameters:
      - {name: templateName, in: path, required: true, schema: {type: string}}
    get:
      operationId: VolumeTemplateDescribe
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Any"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /VolumeTemplateUpdate/{templateName}:
    parameters:
      - {name: templateName, in: path, required: true, schema: {type: string}}
    post:
      operationId: VolumeTemplateUpdate
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/TemplateUpdate"}}}}
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Change"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /VolumeTemplatesList:
    get:
      operationId: VolumeTemplatesList
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Templates"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /VolumeTemplatesStatus:
    get:
      operationId: VolumeTemplatesStatus
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Any"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /VolumeUpdate/{volumeName}:
    parameters:
      - {name: volumeName, in: path, required: true, schema: {type: string}}
    post:
      operationId: VolumeUpdate
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/VolumeUpdate"}}}}
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Change"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /VolumeUpdateVag/{volumeName}:
    parameters:
      - {name: volumeName, in: path, required: true, schema: {type: string}}
    post:
      operationId: VolumeUpdateVag
      description: The feature does not exist here.
      responses: {"501": {$ref: "#/components/responses/Error"}}
  /VolumesAndSnapshotsList:
    get:
      operationId: VolumesAndSnapshotsList
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Any"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /VolumesGetStatus:
    get:
      operationId: VolumesGetStatus
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Any"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /VolumesGetStatusQuick:
    get:
      operationId: VolumesGetStatusQuick
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Any"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /VolumesGroupBackup:
    post:
      operationId: VolumesGroupBackup
      requestBody: {content: {application/json: {schema: {type: object, required: [volumes, location], properties: {volumes: {type: array, items: {type: string}}, location: {type: string}, tags: {type: object, additionalProperties: {type: string}}}}}}}
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {allOf: [{$ref: "#/components/schemas/Change"}, {type: object, required: [backups], properties: {backups: {type: object, additionalProperties: {type: object, required: [remoteId, snapshotGlobalId]}}}}]}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /VolumesGroupSnapshot:
    post:
      operationId: VolumesGroupSnapshot
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/GroupSnapshot"}}}}
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Change"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /VolumesList:
    get:
      operationId: VolumesList
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Volumes"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /VolumesReassign:
    post:
      operationId: VolumesReassign
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/Reassignments"}}}}
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Change"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /VolumesReassignWait:
    post:
      operationId: VolumesReassignWait
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/ReassignWait"}}}}
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Change"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /VolumesRemoteList:
    get:
      operationId: VolumesRemoteList
      description: The feature does not exist here.
      responses: {"501": {$ref: "#/components/responses/Error"}}
  /VolumesSpace:
    get:
      operationId: VolumesSpace
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Any"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /iSCSIConfig:
    get:
      operationId: getiSCSIConfig
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/IscsiConfig"}}}}}}
        default: {$ref: "#/components/responses/Error"}
    post:
      operationId: postiSCSIConfig
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/IscsiChange"}}}}
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Change"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /iSCSISessionsInfo:
    get:
      operationId: iSCSISessionsInfo
      parameters:
        - {name: json, in: query, content: {application/json: {schema: {$ref: "#/components/schemas/IscsiControllers"}}}}
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Any"}}}}}}
        default: {$ref: "#/components/responses/Error"}
  /iSCSInterfacesInfo:
    get:
      operationId: iSCSInterfacesInfo
      parameters:
        - {name: json, in: query, content: {application/json: {schema: {$ref: "#/components/schemas/IscsiControllers"}}}}
      responses:
        "200": {description: Done, content: {application/json: {schema: {type: object, required: [generation, data], properties: {generation: {type: integer}, data: {$ref: "#/components/schemas/Any"}}}}}}
        default: {$ref: "#/components/responses/Error"}

components:
  securitySchemes:
    token: {type: apiKey, in: header, name: Authorization, description: "Storpool v1:TOKEN"}
  responses:
    Error:
      description: An error with StorPool's name
      content: {application/json: {schema: {$ref: "#/components/schemas/Error"}}}
  schemas:
    Error:
      type: object
      required: [error]
      properties:
        generation: {type: integer}
        error:
          type: object
          required: [name, descr, transient]
          properties:
            name: {type: string}
            descr: {type: string}
            transient: {type: boolean}
            reason: {type: string, description: Listed in docs/reference/errors.md}
            objects: {type: array, items: {type: object, required: [kind, name], properties: {kind: {type: string}, name: {type: string}}}}
            remedies: {type: array, items: {type: object, required: [text, commands, machine, host, steps]}}
    Any: {}
    Change:
      type: object
      required: [ok, generation]
      properties:
        ok: {type: boolean}
        generation: {type: integer}
        info: {type: string}
        warning: {type: string, description: "The change withdraws access and is in effect, but a metadata restore could undo it"}
    Created:
      allOf:
        - {$ref: "#/components/schemas/Change"}
        - {type: object, required: [name, globalId], properties: {name: {type: string}, globalId: {type: string}}}
    Disks: {type: object, additionalProperties: {type: object, required: [id, serverId, generationLeft]}}
    Volumes: {type: array, items: {type: object, required: [name, globalId, size, snapshot, replication]}}
    Templates: {type: array, items: {type: object, required: [name, replication, placeAll]}}
    Attachments: {type: array, items: {type: object, required: [volume, client, rights, pos, snapshot]}}
    ClusterStatus: {type: object, required: [clusterStatus, mgmt, clients, servers]}
    Id: {oneOf: [{type: integer}, {type: string, pattern: "^[0-9]+$"}]}
    VolumeCreate:
      type: object
      properties:
        name: {type: string}
        size: {type: integer, multipleOf: 512}
        template: {type: string}
        parent: {type: string}
        baseOn: {type: string}
        replication: {type: integer, minimum: 1, maximum: 3}
        placeAll: {type: string}
        placeHead: {type: string}
        placeTail: {type: string}
        iops: {$ref: "#/components/schemas/Limit"}
        bw: {$ref: "#/components/schemas/Limit"}
        limitType: {type: string, enum: [total, perGiB]}
        tags: {type: object, additionalProperties: {type: string}}
    VolumeUpdate:
      type: object
      properties:
        rename: {type: string}
        size: {type: integer, multipleOf: 512}
        sizeAdd: {type: integer, multipleOf: 512}
        shrinkOk: {type: boolean}
        template: {type: string}
        replication: {type: integer, minimum: 1, maximum: 3}
        placeAll: {type: string}
        placeHead: {type: string}
        placeTail: {type: string}
        iops: {$ref: "#/components/schemas/Limit"}
        bw: {$ref: "#/components/schemas/Limit"}
        limitType: {type: string, enum: [total, perGiB]}
        tags: {type: object, additionalProperties: {type: string}}
    SnapshotUpdate:
      type: object
      properties:
        rename: {type: string}
        template: {type: string}
        bind: {type: boolean}
        targetDeleteDate: {type: integer}
        deleteAfter: {type: integer}
        replication: {type: integer, minimum: 1, maximum: 3}
        placeAll: {type: string}
        placeHead: {type: string}
        placeTail: {type: string}
        iops: {$ref: "#/components/schemas/Limit"}
        bw: {$ref: "#/components/schemas/Limit"}
        limitType: {type: string, enum: [total, perGiB]}
        tags: {type: object, additionalProperties: {type: string}}
    SnapshotCreate:
      type: object
      properties:
        name: {type: string}
        bind: {type: boolean}
        targetDeleteDate: {type: integer}
        deleteAfter: {type: integer}
        tags: {type: object, additionalProperties: {type: string}}
    GroupSnapshot:
      type: object
      required: [volumes]
      properties:
        volumes: {type: array, minItems: 1, items: {type: object, required: [volume], properties: {volume: {type: string}, name: {type: string}, tags: {type: object}}}}
        bind: {type: boolean}
        targetDeleteDate: {type: integer}
        deleteAfter: {type: integer}
        tags: {type: object, additionalProperties: {type: string}}
    VolumeDelete: {type: object, properties: {onAttached: {type: string, enum: [fail, detach, detachForce]}}}
    Freeze: {type: object, properties: {targetDeleteDate: {type: integer}, deleteAfter: {type: integer}}}
    Revert: {type: object, required: [toSnapshot], properties: {toSnapshot: {type: string}, revertSize: {type: boolean}}}
    Rebase: {type: object, properties: {parentName: {type: string}}}
    DiskForget: {type: object, properties: {force: {type: boolean, description: Also if no other copy of some chains is up}}}
    DiskDescription: {type: object, required: [description], properties: {description: {type: string, maxLength: 30}}}
    MaintenanceSet: {type: object, required: [nodeId, duration], properties: {nodeId: {type: integer}, duration: {type: integer, description: Seconds}, description: {type: string, maxLength: 200}, minOkReplicas: {type: integer}, maxReplicationDecrease: {type: integer}, votingSafetyMargin: {type: integer}, maxNodesInMaintenance: {type: integer}}}
    MaintenanceComplete: {type: object, required: [nodeId], properties: {nodeId: {type: integer}}}
    MaintenanceList: {type: object, required: [nodes], properties: {nodes: {type: array, items: {type: object, required: [nodeId, started, duration, description, overrun, remaining]}}}}
    Buckets: {type: object, required: [buckets], properties: {buckets: {type: object, additionalProperties: {type: integer}}}}
    Bucket: {type: object, required: [name, version, pairs]}
    IscsiChange: {type: object, required: [commands], properties: {commands: {type: array, items: {$ref: "#/components/schemas/IscsiCommand"}}}}
    IscsiCommand:
      description: One of these. All commands of a change are done in their order, or none.
      type: object
      properties:
        setBaseName: {type: object, required: [name], properties: {name: {type: string}}}
        createPortalGroup: {type: object, required: [name], properties: {name: {type: string}}}
        deletePortalGroup: {type: object, required: [name], properties: {name: {type: string}}}
        portalGroupAddNetwork: {type: object, required: [portalGroup, net], properties: {portalGroup: {type: string}, net: {type: string}}}
        createPortal: {type: object, required: [portalGroup, controller, ip], properties: {portalGroup: {type: string}, controller: {type: integer}, ip: {type: string}, port: {type: integer}}}
        deletePortal: {type: object, required: [ip], properties: {ip: {type: string}, port: {type: integer}}}
        createInitiator: {type: object, required: [name], properties: {name: {type: string}, username: {type: string}, secret: {type: string}}}
        deleteInitiator: {type: object, required: [name], properties: {name: {type: string}}}
        initiatorAddNetwork: {type: object, required: [initiator, net], properties: {initiator: {type: string}, net: {type: string}}}
        createTarget: {type: object, required: [volumeName], properties: {volumeName: {type: string}}}
        deleteTarget: {type: object, required: [volumeName], properties: {volumeName: {type: string}}}
        export: {type: object, required: [initiator, portalGroup, volumeName], properties: {initiator: {type: string}, portalGroup: {type: string}, volumeName: {type: string}}}
        exportDelete: {type: object, required: [initiator, portalGroup, volumeName], properties: {initiator: {type: string}, portalGroup: {type: string}, volumeName: {type: string}}}
    IscsiConfig: {type: object, required: [iscsi], properties: {iscsi: {type: object, required: [baseName, initiators, portalGroups, targets]}}}
    IscsiControllers: {type: object, properties: {controllerIds: {type: array, items: {$ref: "#/components/schemas/Id"}}}}
    KeyValueSet: {type: object, required: [set], properties: {runIfVersionIs: {type: integer}, set: {type: object, additionalProperties: {type: string}}}}
    Limit: {oneOf: [{type: integer, minimum: 0}, {type: string, enum: ["-"]}]}
    Reassignment:
      type: object
      properties:
        volume: {type: string}
        detach: {oneOf: [{type: string, enum: [all]}, {type: array, items: {$ref: "#/components/schemas/Id"}}]}
        rw: {type: array, items: {$ref: "#/components/schemas/Id"}}
        ro: {type: array, items: {$ref: "#/components/schemas/Id"}}
        force: {type: boolean}
    Reassignments: {type: array, minItems: 1, items: {$ref: "#/components/schemas/Reassignment"}}
    ReassignWait:
      oneOf:
        - {$ref: "#/components/schemas/Reassignments"}
        - type: object
          required: [reassign]
          properties:
            reassign: {$ref: "#/components/schemas/Reassignments"}
            attachTimeout: {type: integer}
    PlacementGroupUpdate:
      type: object
      properties:
        rename: {type: string}
        addDisks: {type: array, items: {$ref: "#/components/schemas/Id"}}
        rmDisks: {type: array, items: {$ref: "#/components/schemas/Id"}}
    TemplateCreate:
      type: object
      required: [name, replication]
      properties:
        name: {type: string}
        size: {type: integer, multipleOf: 512}
        parent: {type: string}
        replication: {type: integer, minimum: 1, maximum: 3}
        placeAll: {type: string}
        placeHead: {type: string}
        placeTail: {type: string}
        iops: {$ref: "#/components/schemas/Limit"}
        bw: {$ref: "#/components/schemas/Limit"}
        limitType: {type: string, enum: [total, perGiB]}
    TemplateUpdate:
      type: object
      properties:
        rename: {type: string}
        size: {type: integer, multipleOf: 512}
        parent: {type: string}
        propagate: {type: boolean}
        replication: {type: integer, minimum: 1, maximum: 3}
        placeAll: {type: string}
        placeHead: {type: string}
        placeTail: {type: string}
        iops: {$ref: "#/components/schemas/Limit"}
        bw: {$ref: "#/components/schemas/Limit"}
        limitType: {type: string, enum: [total, perGiB]}
