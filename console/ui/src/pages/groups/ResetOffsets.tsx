import { RotateCcwIcon } from 'lucide-react';
import { useState } from 'react';
import { change, type Schemas } from '../../api/client';
import { ONCE, useApi } from '../../api/hooks';
import { Action, ActionForm } from '../../components/Action';
import { Card, Facts } from '../../components/Card';
import { queueName } from '../../components/Cells';
import { Choices } from '../../components/Choices';
import { Input, Select } from '../../components/Form';
import { Loaded } from '../../components/Loaded';
import { Table } from '../../components/Table';
import { format } from '../../lib/format';

const TARGETS = { latest: 'Latest', earliest: 'Earliest', time: 'Point in time' } as const;

export function ResetOffsets({ detail }: { detail: Schemas['GroupDetail'] }) {
  const isRetry = (topic: string) => Number(topic.startsWith('%RETRY%'));
  const topics = [...new Set(detail.queues.map((q) => q.topic))].sort(
    (a, b) => isRetry(a) - isRetry(b) || a.localeCompare(b),
  );
  return (
    <Action label="Reset offsets" subject={detail.name} icon={RotateCcwIcon} disabled={topics.length === 0}>
      <ResetForm group={detail.name} topics={topics} />
    </Action>
  );
}

function ResetForm({ group, topics }: { group: string; topics: string[] }) {
  const [topic, setTopic] = useState(topics[0] ?? '');
  const [to, setTo] = useState<keyof typeof TARGETS>('latest');
  const [time, setTime] = useState(() => format.inputTime(Date.now()));
  const { data, error, isValidating } = useApi(
    '/groups/{group}/reset',
    { group, topic, to, at: Date.parse(time) || 0 },
    ONCE,
  );
  const preview = isValidating || error ? undefined : data; // an earlier preview must not be confirmed
  const offsets = preview?.moves.map((move) => move.to) ?? [];
  return (
    <ActionForm
      confirm="Reset offsets"
      destructive
      disabled={offsets.length === 0}
      run={() => change('post', '/groups/{group}/reset', { group }, { topic, offsets })}
    >
      <Select label="Topic" values={topics} value={topic} onChange={(e) => setTopic(e.target.value)} />
      <Choices label="New offset" options={TARGETS} value={to} onChange={setTo} />
      {to === 'time' && (
        <Input
          label="Time"
          type="datetime-local"
          step={1}
          value={time}
          required
          onChange={(e) => setTime(e.target.value)}
        />
      )}
      <Loaded query={{ data: preview, error }}>
        {({ skipped, repeated, moves }) => (
          <>
            <Facts
              headline
              items={[
                ['Messages skipped', format.count(skipped)],
                ['Messages repeated', format.count(repeated)],
              ]}
            />
            <Card>
              <Table
                label="Preview"
                rows={moves}
                pageSize={4}
                columns={[
                  ['Queue', (m) => queueName(m.to)],
                  ['Offset', (m) => format.count(m.from), 'number'],
                  ['New offset', (m) => format.count(m.to.offset), 'number'],
                ]}
              />
            </Card>
          </>
        )}
      </Loaded>
    </ActionForm>
  );
}
