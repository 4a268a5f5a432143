import { RadioIcon } from 'lucide-react';
import { Link } from 'wouter';
import type { Schemas } from '../../api/client';
import { useApi } from '../../api/hooks';
import { Card, Facts } from '../../components/Card';
import { queueName, RelativeTime } from '../../components/Cells';
import { Tabs } from '../../components/Choices';
import { Loaded } from '../../components/Loaded';
import { Page } from '../../components/Page';
import { Table } from '../../components/Table';
import { t } from '../../i18n/translate';
import { format } from '../../lib/format';
import { links, withQuery } from '../../lib/links';
import { GroupLagTable } from '../groups/GroupLagTable';
import { MessageBrowser } from '../messages/MessageBrowser';
import { PurgeTopic } from './PurgeTopic';
import { SendMessage } from './SendMessage';
import { DeleteTopic, EditTopic, EditTopicEverywhere } from './TopicActions';
import { SizeNote, sizeText } from './TopicSize';

type Props = { detail: Schemas['TopicDetail'] };

export function TopicPage({ topic }: { topic: string }) {
  const query = useApi('/topics/{topic}', { topic });
  const actions = query.data && (
    <>
      <PurgeTopic topic={topic} />
      <DeleteTopic topic={topic} />
      <Link className="button" href={withQuery('/tail', { topic })}>
        <RadioIcon />
        {t('Live tail')}
      </Link>
      <SendMessage topic={topic} type={query.data.type} />
    </>
  );
  return (
    <Page title={topic} parent={['/topics', 'Topics']} actions={actions}>
      <Loaded query={query}>
        {(d) => (
          <>
            <Facts
              headline
              items={[
                ['Messages', format.count(d.messages)],
                ['Size', sizeText(d.size)],
                ['Messages in', format.rate(d.rateIn)],
                ['Backlog', format.count(d.groups.reduce((sum, g) => sum + g.lag, 0))],
                d.type === 'LITE' ? ['Lite topics', format.count(d.liteTopics)] : ['Queues', d.queues.length],
                ['Type', d.type || t('Untyped')],
              ]}
            />
            <SizeNote sizes={[d.size]} />
            <Tabs
              panels={{
                messages: ['Messages', <MessageBrowser topic={topic} />],
                queues: ['Queues', <Queues detail={d} />],
                groups: [
                  'Consumer groups',
                  <Card>
                    <GroupLagTable groups={d.groups} />
                  </Card>,
                ],
                producers: ['Producers', <Producers topic={topic} />],
                settings: ['Route & settings', <RouteSettings detail={d} />],
              }}
            />
          </>
        )}
      </Loaded>
    </Page>
  );
}

function Queues({ detail }: Props) {
  return (
    <Card>
      <Table
        label="Queues"
        rows={detail.queues}
        columns={[
          ['Queue', queueName, 'wide'],
          ['Min offset', (q) => format.count(q.min), 'number'],
          ['Max offset', (q) => format.count(q.max), 'number'],
          ['In', (q) => format.rate(q.rate), 'number'],
          ['Last message', (q) => <RelativeTime at={q.lastStored} />, 'number'],
        ]}
      />
    </Card>
  );
}

function Producers({ topic }: { topic: string }) {
  const query = useApi('/topics/{topic}/producers', { topic });
  return (
    <Card title="Senders of the newest 100 messages">
      <Loaded query={query}>
        {({ items }) => (
          <Table
            label="Producers"
            rows={items}
            columns={[
              ['Address', (p) => <code>{p.address}</code>, 'wide'],
              ['Client', (p) => p.client, 'wide'],
              ['Producer group', (p) => p.groups.join(', '), 'wide'],
              ['Last message', (p) => <RelativeTime at={p.lastSent} />],
            ]}
          />
        )}
      </Loaded>
    </Card>
  );
}

function retention({ keptHours, keptBy, retentionHours }: Schemas['Route']): string {
  const time = (hours: number) => (hours > 0 && hours % 24 === 0 ? t('{0} d', hours / 24) : t('{0} h', hours));
  if (keptBy) return `${time(keptHours)} (${keptBy})`;
  return retentionHours === 0 ? t('Default') : time(retentionHours);
}

function RouteSettings({ detail }: Props) {
  return (
    <Card
      title="Settings per replica group"
      actions={<EditTopicEverywhere topic={detail.name} routes={detail.route} />}
    >
      <Table
        label="Route & settings"
        rows={detail.route}
        rowKey={(r) => r.broker}
        columns={[
          ['Replica group', (r) => r.broker],
          ['Address', (r) => <Link href={links.node(r.address)}>{r.address}</Link>, 'wide'],
          ['Read queues', (r) => r.readQueues, 'number'],
          ['Write queues', (r) => r.writeQueues, 'number'],
          ['Readable', (r) => t(r.readable ? 'Yes' : 'No')],
          ['Writable', (r) => t(r.writable ? 'Yes' : 'No')],
          ['Retention', (r) => retention(r)],
          ['Maximum age', (r) => (r.maxAge === 'none' ? t('None') : r.maxAge)],
          ['Attributes', (r) => r.attributes.map((a) => `${a.key}=${a.value}`).join(', '), 'wide'],
          ['Actions', (r) => <EditTopic topic={detail.name} route={r} />, 'actions'],
        ]}
      />
    </Card>
  );
}
