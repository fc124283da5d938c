// What summaries.h and history.h serve, as far as the page uses it. The types of the admin commands
// are generated from the proto files.

interface Load { reads: number; writes: number; readBytes: number; writtenBytes: number; readP99Us: number; writeP99Us: number }
interface Sample extends Load { time: number; stored?: number; usable?: number }

interface ShownStep { action: string; words: string[] }

interface ShownFinding {
  kind: string; subject: string; host: string; severity: string; text: string; since: number; cause: string;
  endsWhen: string; detailOf?: string;
  remedies: {text: string; commands: string[]; machine: string; host: string; steps: ShownStep[]}[];
}

interface ShownHost {
  name: string; status: string; racks: string[]; addresses: string[]; metadata: string; nodes: number[];
  clients: number[]; usable: number; stored: number; site: string; restricted: boolean; project: string;
  removal?: {step: string; remainingChains: number; remainingBytes: number; obstacles: string[]; waitsFor: string};
}

interface State {
  status: {clusterName: string; healthy: boolean; summary: string; survives?: {text: string};
    alarms: {time: number; from: string; text: string; count?: number; lastTime?: number}[]};
  findings: ShownFinding[];
  samples: Sample[];
  capacity: {
    usable: number; stored: number; growthPerDay: number | null; fullInSeconds: number | null;
    sites: {name: string; status: string; usable: number; stored: number}[];
  };
  governor: {
    work: {kind: string; disks: number; doneBytes: number; remainingBytes: number; bytesPerSecond: number; remainingSeconds: number | null}[];
  };
  hosts: ShownHost[];
  nodes: {id: number; name: string; host: string; address: string; faultSet: string; up: boolean}[];
  disks: {id: number; node: number; class: string; status: string; usable: number; usedPercent: number; perSecond: Load}[];
  templates: {name: string; replication: number; capacity: number; available: number; provisioned: number; volumes: number; snapshots: number}[];
  metadata: {
    daemons: {address: string; host: string; up: boolean; leader: boolean; commandsBehind: number}[];
    members: number; voting: number; outlook: string;
  };
  volumesVersion: string;
}

interface ListedVolume {
  name: string; id: number; globalId: string; status: string; size: number; templateName: string; project: string;
  clients: number[]; tags: string[];
}

interface ListedSnapshot {
  name: string; globalId: string; version: string; id: number; lineage: number; onVolume: number; volumeName: string;
  sizeBytes: number; createdSeconds: number; deleteAtSeconds: number; bound: boolean; deleted: boolean; project: string;
  tags: string[]; clones: string[];
}

interface BackupSummary {
  bridgeRuns: boolean;
  locations: object[];
  newest: {volume: string; location: string; ageSeconds: number | null; backups: number; damaged: number}[];
}
