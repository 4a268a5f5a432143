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
import { t } from '../../i18n/translate';
import { format } from '../../lib/format';

const TARGETS = { earliest: 'Earliest', time: 'Point in time', latest: 'Latest' } as const;
const QUEUE_TARGETS = { ...TARGETS, offset: 'Offset' } as const;

export function ResetOffsets({ detail }: { detail: Schemas['GroupDetail'] }) {
  const isRetry = (topic: string) => Number(topic.startsWith('%RETRY%'));
  const topics = [...new Set(detail.queues.map((q) => q.topic))].sort(
    (a, b) => isRetry(a) - isRetry(b) || a.localeCompare(b),
  );
  return (
    <Action
      label="Reset offsets"
      needs={['Update', `Group:${detail.name}`]}
      subject={detail.name}
      icon={RotateCcwIcon}
      disabled={topics.length === 0}
    >
      <ResetForm detail={detail} topics={topics} />
    </Action>
  );
}

function ResetForm({ detail: { name: group, queues }, topics }: { detail: Schemas['GroupDetail']; topics: string[] }) {
  const [topic, setTopic] = useState(topics[0] ?? '');
  const choices = queues
    .filter((q) => q.topic === topic)
    .sort((a, b) => a.broker.localeCompare(b.broker) || a.queue - b.queue);
  const [chosen, setChosen] = useState('');
  const queue = choices.find((q) => queueName(q) === chosen);
  // There is no default, because every target can skip or repeat a whole backlog.
  const [wanted, setTo] = useState<keyof typeof QUEUE_TARGETS>();
  const to = wanted === 'offset' && !queue ? undefined : wanted;
  const [offset, setOffset] = useState('');
  const incomplete = !to || (to === 'offset' && offset === '');
  const [time, setTime] = useState(() => format.inputTime(Date.now()));
  const { data, error, isValidating } = useApi(
    '/groups/{group}/reset',
    incomplete
      ? null
      : {
          group,
          topic,
          to,
          at: Date.parse(time) || 0,
          broker: queue?.broker,
          queue: queue?.queue,
          offset: to === 'offset' ? Number(offset) : undefined,
        },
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
      <div className="fields">
        <Select label="Topic" values={topics} value={topic} onChange={(e) => setTopic(e.target.value)} />
        <Select
          label="Queue"
          values={choices.map(queueName)}
          value={queue ? chosen : ''}
          onChange={(e) => setChosen(e.target.value)}
        >
          <option value="">{t('All queues')}</option>
        </Select>
      </div>
      <Choices
        label="New offset"
        options={(queue ? QUEUE_TARGETS : TARGETS) as typeof QUEUE_TARGETS}
        value={to}
        onChange={setTo}
      />
      {!to && <p className="muted">{t('Choose the new offset to see what would be skipped or repeated.')}</p>}
      {to === 'offset' && queue && (
        <>
          <Input
            label="Offset"
            type="number"
            min={0}
            value={offset}
            required
            onChange={(e) => setOffset(e.target.value)}
          />
          <p className="muted">
            {t('The group is at offset {0}, and the queue ends at {1}.', queue.offset, queue.end)}
          </p>
        </>
      )}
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
      {!incomplete && (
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
      )}
    </ActionForm>
  );
}
