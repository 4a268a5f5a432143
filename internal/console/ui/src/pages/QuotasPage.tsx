import { PlusIcon } from 'lucide-react';
import { useState } from 'react';
import { change, type Schemas } from '../api/client';
import { useApi } from '../api/hooks';
import { Action, ActionForm } from '../components/Action';
import { Checkbox, type Fields, Input, Select } from '../components/Form';
import { Page } from '../components/Page';
import { PAGED, PagedList } from '../components/PagedList';
import { Badge } from '../components/Status';
import { type Phrase, t } from '../i18n/translate';
import { format } from '../lib/format';
import { usePaging } from '../lib/location';

type Quota = Schemas['Quota'];

const KINDS = { Topic: 'Topic', Group: 'Consumer group', User: 'User' } as const;

export function QuotasPage() {
  const query = useApi('/quotas', usePaging(), PAGED);
  return (
    <Page
      title={t('Quotas')}
      description="Limits apply to each replica group. Delays and refusals count from the start of its master."
      actions={<CreateQuota />}
    >
      <PagedList<Quota>
        label="Quotas"
        query={query}
        empty="No quotas yet"
        rowKey={(q) => `${q.resource} ${q.brokers[0]}`}
        columns={[
          ['Resource', (q) => q.resource, 'wide'],
          ['Send limit', (q) => limit(q.sendRate, q.sendBytes)],
          ['Receive limit', (q) => limit(q.receiveRate, q.receiveBytes)],
          ['Storage limit', storage],
          ['Time delayed', (q) => `${format.count(q.delayedMillis / 1000)} s`, 'number'],
          ['Refusals', (q) => (q.refused > 0 ? <Badge tone="warn">{format.count(q.refused)}</Badge> : 0), 'number'],
          ['Stored on', (q) => q.brokers.join(', '), 'wide'],
          [
            'Actions',
            (q) => (
              <>
                <EditQuota quota={q} /> <DeleteQuota resource={q.resource} />
              </>
            ),
            'actions',
          ],
        ]}
      />
    </Page>
  );
}

function limit(messages?: number, bytes?: number): string {
  return [messages && format.rate(messages), bytes && `${format.bytes(bytes)}/s`].filter(Boolean).join(', ') || '–';
}

function storage(q: Quota): string {
  const parts = [
    q.storedBytes && t('{0} of {1}', format.bytes(q.usedBytes), format.bytes(q.storedBytes)),
    q.topics && t('{0} of {1} topics', format.count(q.usedTopics), format.count(q.topics)),
    q.queues && t('{0} of {1} queues', format.count(q.usedQueues), format.count(q.queues)),
  ];
  return parts.filter(Boolean).join(', ') || '–';
}

async function save(resource: string, field: Fields) {
  const value = (name: string) => Number(field(name));
  const { warnings } = await change(
    'put',
    '/quotas',
    {},
    {
      resource,
      acceptRisks: !!field('acceptRisks'),
      ...field.edited({
        sendRate: value('sendRate'),
        sendBytes: value('sendBytes'),
        receiveRate: value('receiveRate'),
        receiveBytes: value('receiveBytes'),
        storedBytes: value('storedBytes'),
        topics: value('topics'),
        queues: value('queues'),
      }),
    },
  );
  return warnings.join(' ') || {};
}

function Limits({ kind, quota }: { kind: string; quota?: Quota }) {
  const input = (
    label: Phrase,
    name: 'sendRate' | 'sendBytes' | 'receiveRate' | 'receiveBytes' | 'storedBytes' | 'topics' | 'queues',
  ) => (
    <Input
      label={label}
      name={name}
      type="number"
      min={0}
      placeholder={t('No limit')}
      defaultValue={quota?.[name] || ''}
    />
  );
  return (
    <>
      {kind !== 'Group' && (
        <div className="fields">
          {input('Messages sent per second', 'sendRate')}
          {input('Bytes sent per second', 'sendBytes')}
        </div>
      )}
      <div className="fields">
        {input('Messages received per second', 'receiveRate')}
        {input('Bytes received per second', 'receiveBytes')}
      </div>
      {kind === 'Topic' && (
        <>
          <div className="fields">
            {input('Stored bytes', 'storedBytes')}
            {input('Topics', 'topics')}
            {input('Queues', 'queues')}
          </div>
          <Checkbox name="acceptRisks">{t('Apply a limit below the stored bytes, which stops sends')}</Checkbox>
        </>
      )}
      <p className="muted">{t('This changes the limits that you edit, on every replica group.')}</p>
    </>
  );
}

function CreateQuota() {
  const [kind, setKind] = useState('Topic');
  return (
    <Action label="Set quota" icon={PlusIcon} look="primary">
      <ActionForm confirm="Save" run={(field) => save(`${kind}:${field('name').trim()}`, field)}>
        <Select label="Resource type" value={kind} onChange={(e) => setKind(e.target.value)}>
          {Object.entries(KINDS).map(([value, label]) => (
            <option key={value} value={value}>
              {t(label)}
            </option>
          ))}
        </Select>
        <Input
          label="Name"
          name="name"
          hint="A full name, * for the default of each one, or a topic prefix such as shop-*."
          maxLength={255}
          required
        />
        <Limits kind={kind} />
      </ActionForm>
    </Action>
  );
}

function EditQuota({ quota }: { quota: Quota }) {
  return (
    <Action label="Edit" subject={quota.resource}>
      <ActionForm confirm="Save" run={(field) => save(quota.resource, field)}>
        <Limits kind={quota.resource.split(':')[0] ?? ''} quota={quota} />
      </ActionForm>
    </Action>
  );
}

function DeleteQuota({ resource }: { resource: string }) {
  return (
    <Action label="Delete" subject={resource} look="danger">
      <ActionForm confirm="Delete" destructive run={() => change('delete', '/quotas', { resource })}>
        <p>{t('This deletes the quota on every replica group.')}</p>
      </ActionForm>
    </Action>
  );
}
