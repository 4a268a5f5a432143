import type { Schemas } from '../../api/client';
import { Card } from '../../components/Card';
import { Badge, type Tone } from '../../components/Status';
import { Table } from '../../components/Table';
import { format } from '../../lib/format';

const TONES: Record<string, Tone> = {
  'master-began': 'info',
  'replica-joined': 'good',
  'writes-continued': 'good',
  'sends-accepted': 'good',
  'copies-rose': 'good',
  'set-grew': 'good',
  'set-shrank': 'warn',
  'master-ended': 'warn',
  'copies-fell': 'warn',
  'replica-left': 'warn',
  'replica-stalled': 'warn',
  'replica-refused': 'warn',
  'log-cut': 'warn',
  'sends-refused': 'bad',
  'sends-unacknowledged': 'bad',
  'writes-stopped': 'bad',
};

export function Events({ events }: { events: Schemas['Event'][] }) {
  return (
    <Card title="Events">
      <Table
        label="Events"
        pageSize={10}
        rows={events}
        columns={[
          ['Time', (e) => format.exactTime(e.at)],
          ['Event', (e) => <Badge tone={TONES[e.kind]}>{e.kind}</Badge>],
          ['Broker', (e) => `#${e.brokerId}`],
          ['Reason', (e) => e.detail, 'wide'],
        ]}
      />
    </Card>
  );
}
